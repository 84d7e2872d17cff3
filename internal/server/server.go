package server

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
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
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/diagnose"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/quorum"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

// A Daemon is the process that the server answers for.
type Daemon interface {
	// Groups returns the ownership groups on this node, the default group first.
	Groups() []view.Group
	// Mover returns the ownership loop of a group, by ID, or nil if the group has ended.
	Mover(group string) commands.Mover
	// Routers returns this node's virtual routers.
	Routers() []status.VirtualRouters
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

// A Tiebreaker is the tie-breaker of a pair: a tiebreak.Service.
type Tiebreaker interface {
	// Status returns nil unless the cluster is a pair.
	Status() *api.Tiebreak
	commands.Tiebreaker
	diagnose.Tiebreaker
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
	Quorum    *quorum.Watch
	Outages   *outage.Log
	Resolver  *placement.Resolver
	Links     *placement.Links
	Conflicts *conflict.Detector
	Checks    interface{ Report() check.Report }
	// Observers is nil on a shared witness.
	Observers status.Observers
	// Announcers holds this node's announcers other than ARP. It may be nil.
	Announcers *announce.Announcers
	// KeepAfterLeave is that of grouprunner.Set. It is set wherever Announcers is.
	KeepAfterLeave func([]netip.Addr)
	// Connections, Services and Knocker are nil on a witness.
	Connections *connections.Service
	Services    *service.Tracker
	// Turn and Resuming are those of grouprunner.Set.
	Turn     func(api.Service) (after string, early bool)
	Resuming func() bool
	Knocker  *knock.Knocker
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

// A Server is the parts that answer what operators and other members ask of this node.
type Server struct {
	Status     *status.Reporter
	History    *status.History
	Leases     *status.Leases
	DrainTimes *status.DrainTimes

	Addresses *commands.Addresses
	Cloud     *commands.Cloud
	Drains    *commands.Drains
	Drills    *commands.Drills
	Members   *commands.Members
	Recorder  *commands.Recorder
	Recovery  *commands.Recovery
	Settings  *commands.Settings
	Tracking  *commands.Tracking
	Traffic   *commands.Traffic
	Transfers *commands.Transfers
	Trust     *commands.Trust

	Doctor  *diagnose.Doctor
	Forward *forward.Forwarder
	Poller  *quorum.Poller

	config Config // for the routes that only call one of its members
}

// New builds the parts, and gives each what it needs. They answer once the routes are served; Leave and Reload are
// called by requests only.
func New(c Config) *Server {
	var node status.Node // stays nil without a cluster, unlike an interface with a nil pointer
	if c.Node != nil {
		node = c.Node
	}
	v := view.New(view.Sources{Node: node, Groups: c.Daemon.Groups, File: c.File.Config, Reports: c.Reports, Quorum: c.Quorum, Tiebreaker: c.Tiebreaker})
	srv := &Server{config: c, Forward: &forward.Forwarder{Node: c.Node, View: v, Quorum: c.Quorum}}
	changing := new(wait.Mutex)
	srv.buildStatus(c, node, v)
	srv.buildCommands(c, v, changing)
	srv.buildDoctor(c, v)
	srv.Poller = &quorum.Poller{
		Watch: c.Quorum, Node: c.Node, View: v, Forward: srv.Forward, Changing: changing, WhileLed: srv.Drains.CommitUndrain, Started: c.Started, Log: c.Log,
	}
	return srv
}

func (srv *Server) buildStatus(c Config, node status.Node, v *view.View) {
	inspector := &status.Inspector{Node: node, View: v, Quorum: c.Quorum, Services: c.Services, Observers: c.Observers, Platform: c.Platform}
	if c.Resolver != nil {
		inspector.Resolver = c.Resolver
	}
	if c.Links != nil {
		inspector.Links = c.Links
	}
	askOwner := func(ctx context.Context, address string, in api.OwnerRequest, out *api.Ownership) error {
		return c.Node.Call(ctx, address, api.PathOwner, in, out)
	}
	srv.History = &status.History{Node: node, View: v, Outages: c.Outages}
	srv.Leases = &status.Leases{Node: node, View: v}
	srv.DrainTimes = &status.DrainTimes{Node: node, View: v}
	srv.Status = &status.Reporter{
		Node: node, View: v, DrainTimes: srv.DrainTimes, Inspector: inspector,
		Owners:  &status.Owners{Node: node, View: v, Quorum: c.Quorum, Reports: c.Reports, Ask: askOwner},
		Routers: &status.Routers{Node: node, View: v, Running: c.Daemon.Routers, Checks: c.Checks},
		Quorum:  c.Quorum, Outages: c.Outages, File: c.File, Guard: c.Guard, Resolver: inspector.Resolver, Observers: c.Observers,
		Conflicts: c.Conflicts, Announcers: c.Announcers, Connections: c.Connections, Program: c.Program, Started: c.Started,
	}
}

func (srv *Server) buildCommands(c Config, v *view.View, changing *wait.Mutex) {
	node, fw, owners := c.Node, srv.Forward, srv.Status.Owners
	srv.Cloud = &commands.Cloud{Node: node, View: v, Announcers: c.Announcers, KeepAfterLeave: c.KeepAfterLeave, Links: c.Links, Platform: c.Platform, Log: c.Log}
	srv.Traffic = &commands.Traffic{Node: node, View: v, Forward: fw, Connections: c.Connections}
	srv.Recorder = &commands.Recorder{Node: node, View: v, Forward: fw, Status: srv.Status, Outages: c.Outages, Log: c.Log}
	srv.Addresses = &commands.Addresses{
		Node: node, View: v, Forward: fw, Changing: changing, Owners: owners, Cloud: srv.Cloud, File: c.File, Host: c.Host, Resolver: c.Resolver, Links: c.Links,
	}
	srv.Drains = &commands.Drains{
		Node: node, View: v, Forward: fw, Changing: changing, Status: srv.Status, Times: srv.DrainTimes, Cloud: srv.Cloud, Traffic: srv.Traffic,
		Tiebreaker: c.Tiebreaker, Log: c.Log,
	}
	srv.Transfers = &commands.Transfers{Node: node, View: v, Forward: fw, Movers: c.Daemon.Mover, Owners: owners, Cloud: srv.Cloud, Traffic: srv.Traffic}
	srv.Drills = &commands.Drills{
		Node: node, View: v, Forward: fw, Transfers: srv.Transfers, Recorder: srv.Recorder, Daemon: c.Daemon, Host: c.Host, Resolver: c.Resolver, Log: c.Log,
	}
	srv.Members = &commands.Members{
		Node: node, View: v, Forward: fw, Changing: changing, Data: c.Data, Movers: c.Daemon.Mover, Cloud: srv.Cloud, Daemon: c.Daemon,
		Connections: c.Connections, Tiebreaker: c.Tiebreaker, Log: c.Log,
	}
	srv.Trust = &commands.Trust{Node: node, View: v, Forward: fw, Changing: changing, Data: c.Data, Host: c.Host, Tiebreaker: c.Tiebreaker}
	srv.Recovery = &commands.Recovery{Node: node, View: v, Forward: fw, Changing: changing, File: c.File, Started: c.Started}
	srv.Settings = &commands.Settings{Node: node, View: v, Forward: fw, Cloud: srv.Cloud, Transfers: srv.Transfers, Services: c.Services, ListenPage: c.ListenPage}
	srv.Tracking = &commands.Tracking{
		Node: node, View: v, Forward: fw, Status: srv.Status, Cloud: srv.Cloud, Turn: c.Turn, Resuming: c.Resuming,
		Services: c.Services, Connections: c.Connections, Knocker: c.Knocker,
	}
}

func (srv *Server) buildDoctor(c Config, v *view.View) {
	self := &diagnose.SelfCheck{
		Node: c.Node, Data: c.Data, View: v, Status: srv.Status, Host: c.Host, File: c.File, Guard: c.Guard, Resolver: c.Resolver, Links: c.Links,
		Announcers: c.Announcers, Connections: c.Connections, Services: c.Services, Platform: c.Platform,
	}
	srv.Doctor = &diagnose.Doctor{
		Node: c.Node, Data: c.Data, View: v, Forward: srv.Forward, Status: srv.Status, SelfCheck: self, Host: c.Host, File: c.File,
		Services: c.Services, Tiebreaker: c.Tiebreaker,
	}
}
