package server

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip/guard"
)

// Routers reports the status of virtual routers. names maps VRRP source addresses to node names.
type Routers interface {
	Status(names map[netip.Addr]string) []api.VirtualRouter
}

// A Config holds the dependencies of a Server. A daemon without a cluster has no Node and nothing
// that depends on one. A witness has no Guard, Places, Links, Claims or Routers.
type Config struct {
	Node *cluster.Node
	Data *store.DataDir
	// Guard is nil on a witness.
	Guard interface {
		Status() guard.Status
		Entries() ([]guard.Entry, error)
	}
	// Groups returns the ownership groups on this node, the default group first.
	Groups func() []GroupView
	// Hints gives the members' health reports, and this node's own troubles.
	Hints interface {
		Seen() map[string]health.Seen // by node ID
		Troubles() []api.Trouble
	}
	// Describe adds the daemon's state to this node's health report.
	Describe func(*health.Hint)
	Quorum   *QuorumWatch
	Places   *placement.Places
	Links    *placement.Links
	Claims   *Claims
	// Routers are the virtual routers of this node.
	Routers func() []Routers
	Checks  interface{ Report() check.Report }
	// Hooks are the last runs of this node's hooks; nil where it has none.
	Hooks func() []api.Hook
	// Items returns the problems with routes, rules and static addresses. It may be nil.
	Items func() []string
	// Announcers holds this node's announcers other than ARP. It may be nil.
	Announcers *announce.Announcers
	// File returns the configuration as last read, and FileStatus its errors, warnings and drift.
	File       func() *config.Config
	FileStatus func() api.Config
	// CheckFile checks the configuration file as it is now on disk.
	CheckFile func() *doctor.File
	// Reload reads the file again; Leave ends the daemon.
	Reload func(ctx context.Context, force bool) (api.ReloadResult, error)
	Leave  func()
	// Platform is where this node runs, "" on a witness.
	Platform machine.Platform
	Program  string // version of raftvip
	Started  time.Time
	Log      *slog.Logger
}

// A Server answers what operators and other members ask of this node.
type Server struct {
	Config

	changes  changeWatches
	asking   leaderLimits
	changing sync.Mutex // serialises requests that change or may silence the addresses
	probing  sync.Mutex // one network probe at a time, to bound what a member can request
	// observing is a semaphore for the running observations.
	observing chan struct{}
}

// New makes a server. It answers once its routes are served; Leave and Reload are called
// by requests only.
func New(c Config) *Server {
	return &Server{Config: c, observing: make(chan struct{}, observeAtOnce)}
}
