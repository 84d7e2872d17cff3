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

// Routers are virtual routers that tell what they are. names are the nodes by the
// addresses from which they speak.
type Routers interface {
	Status(names map[netip.Addr]string) []api.VirtualRouter
}

// A Config is what a server answers from. A daemon without a cluster has no node
// and none of what comes with it; a witness has no guard, places, links, claims and
// virtual routers.
type Config struct {
	Node *cluster.Node
	Data *store.DataDir
	// Guard is nil on a witness.
	Guard interface {
		Status() guard.Status
		Entries() ([]guard.Entry, error)
	}
	// Seats are this node's in the ownership groups, the default group's first.
	Seats func() []Seat
	// Hints are what the members say of themselves, and what is wrong on this node.
	Hints interface {
		Seen() map[string]health.Seen // by node ID
		Troubles() []api.Trouble
	}
	// Describe adds what the daemon knows to this node's hint.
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
	// Items are what is wrong with routes, rules and static addresses; nil where there are none.
	Items func() []string
	// Announcers are this node's, beside ARP; nil where it has none.
	Announcers *announce.Announcers
	// File is the node's file as last read, FileStatus what is to be said of it.
	File       func() *config.Config
	FileStatus func() api.Config
	// CheckFile looks at the file as it is on the disk.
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
	asking   questions
	changing sync.Mutex // one request at a time that changes or may silence the addresses
	probing  sync.Mutex // one probe at a time: what one member can ask for stays bounded
	// observing are the observations under way.
	observing chan struct{}
}

// New makes a server. It answers once its routes are served; Leave and Reload are called
// by requests only.
func New(c Config) *Server {
	return &Server{Config: c, observing: make(chan struct{}, observeAtOnce)}
}
