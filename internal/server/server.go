package server

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

// Routers reports the status of virtual routers. names maps VRRP source addresses to node names.
type Routers interface {
	Status(names map[netip.Addr]string) []api.VirtualRouter
}

// A Daemon is the process that the server answers for.
type Daemon interface {
	// Groups returns the ownership groups on this node, the default group first.
	Groups() []GroupView
	// Routers returns this node's virtual routers.
	Routers() []Routers
	// Describe adds the daemon's state to this node's health report.
	Describe(*health.NodeReport)
	// Reload reads the configuration file again.
	Reload(context.Context, api.ReloadRequest) (api.ReloadResult, error)
	// Leave ends the daemon.
	Leave()
}

// A File is the node's configuration file.
type File interface {
	// Config returns the configuration as last read.
	Config() *config.Config
	// Status returns the file's errors, warnings and differences from the cluster.
	Status() api.Config
	// OnDisk checks the file as it is now on disk.
	OnDisk() *doctor.File
	// Filed returns what the file on disk gives to the cluster.
	Filed() placement.Filed
	// Sources returns the files of the configuration in force.
	Sources() []backup.File
}

// NoFile is the File of a witness, which has no configuration file.
type NoFile struct{}

// Config implements File.
func (NoFile) Config() *config.Config { return &config.Config{} }

// Status implements File.
func (NoFile) Status() api.Config { return api.Config{} }

// OnDisk implements File.
func (NoFile) OnDisk() *doctor.File { return nil }

// Filed implements File.
func (NoFile) Filed() placement.Filed { return placement.Filed{} }

// Sources implements File.
func (NoFile) Sources() []backup.File { return nil }

// Observers are the parts that follow ownership.
type Observers interface {
	// HookRuns returns the last run of each hook.
	HookRuns() []api.Hook
	// Problems returns the problems with routes, rules and static addresses.
	Problems() []string
}

// A Config holds the dependencies of a Server. A daemon without a cluster has no Node and nothing
// that depends on one. A witness has no Guard, Resolver, Links, Conflicts or Routers.
type Config struct {
	Node *cluster.Node
	Data *store.DataDir
	// Guard is nil on a witness.
	Guard interface {
		Status() guard.Status
		Entries() ([]guard.Entry, error)
	}
	Host   Host
	Daemon Daemon
	File   File
	// Reports gives the members' health reports, and this node's own address faults.
	Reports interface {
		Seen() map[string]health.Seen // the key is a node ID
		AddressFaults() []api.Trouble
	}
	Quorum    *QuorumWatch
	Outages   *outage.Log
	Resolver  *placement.Resolver
	Links     *placement.Links
	Conflicts *conflict.Detector
	Checks    interface{ Report() check.Report }
	// Observers is nil on a shared witness.
	Observers Observers
	// Announcers holds this node's announcers other than ARP. It may be nil.
	Announcers *announce.Announcers
	// KeepAfterLeave is that of grouprunner.Set. It is set wherever Announcers is.
	KeepAfterLeave func([]netip.Addr)
	// Connections, Services and Knocker are nil on a witness.
	Connections *connections.Service
	Services    *service.Tracker
	// Turn is that of grouprunner.Set.
	Turn    func(api.Service) (after string, early bool)
	Knocker *knock.Knocker
	// ListenPage opens a port for the status page. It is nil on a shared witness.
	ListenPage func(address string) (net.Listener, error)
	// Tiebreaker is nil on a shared witness.
	Tiebreaker Tiebreaker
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
	drains   drainTimes
	changing wait.Mutex // serialises requests that change or may silence the addresses
	probing  sync.Mutex // one network probe at a time, to bound what a member can request
	// observing is a semaphore for the running observations.
	observing chan struct{}
	// leaseStreams counts the running calls of leases.
	leaseStreams atomic.Int64
}

// New makes a server. It answers once its routes are served; Leave and Reload are called
// by requests only.
func New(c Config) *Server {
	return &Server{Config: c, observing: make(chan struct{}, observeAtOnce)}
}
