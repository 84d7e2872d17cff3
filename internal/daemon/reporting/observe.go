// Package reporting joins what this node is to those who only look: hooks, the status page
// and metrics, and the files that keepalived writes. It reads the latest state, and nothing
// that owns or votes waits for it.
package reporting

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/route"
)

// hooksFile is where, in the data directory, it is noted what hooks have run.
const hooksFile = "hooks.json"

// Config is what is observed.
type Config struct {
	Log     *slog.Logger
	File    func() *config.Config // the node's file as last read
	DataDir string
	Checks  *check.Checks
	// Node and Seats are nil without a cluster.
	Node  *cluster.Node
	Seats *grouprunner.Seats
	// Routers are the virtual routers of this node.
	Routers func() []server.Routers
	// Kernel is what routes and rules are put on, and Static are the addresses that this
	// node has whoever owns. A witness has neither.
	Kernel route.Kernel
	Static func() []vip.Address
	// IsVirtual reports whether an address is one of the cluster's or of the node's file.
	IsVirtual func(netip.Addr) bool
	// Witness: this node never owns.
	Witness bool
	// Listen is the HOST:PORT of metrics and the status page, or empty for none.
	Listen string
	// Timings are what the parts of the daemon measure for the metrics.
	Timings Timings
}

// Observers are all of them.
type Observers struct {
	Config
	Hooks *hook.Hooks
	// Announcers have the network deliver addresses where ARP cannot; nil on a witness and
	// without a cluster.
	Announcers *announce.Announcers
	// Routes has the routes and rules that go with the addresses; nil on a witness.
	Routes *route.Keeper
	// Server has what operators are told; it is set before anything is served.
	Server *server.Server
	runner *script.Executor // of hooks
	// masters are the instances that this node was master of, for Routes.
	masters map[string]bool
}

// New makes them. Nothing runs yet.
func New(c Config) *Observers {
	o := &Observers{Config: c, runner: script.NewExecutor()}
	o.Hooks = hook.New(hook.Config{
		Log: c.Log, File: c.File, Present: func() []hook.Present { return routed(c.File(), o.present(), o.Routes.Tried) }, Runner: o.runner, Started: c.Checks.Started, Say: systemd.Status,
		Path: filepath.Join(c.DataDir, hooksFile),
	})
	if !c.Witness {
		o.Routes = route.NewKeeper(route.Config{Kernel: c.Kernel, Wanted: o.items, Log: c.Log, Looked: o.Hooks.Look, Told: func(all []route.Problem) {
			c.Checks.Miss(missing(c.File(), all))
		}})
	}
	if !c.Witness && c.Node != nil {
		o.Announcers = announce.New(announce.Config{
			Log: c.Log, Node: c.Node.Self().Name, File: c.File, Instances: o.announced, Lease: c.Seats.Lease, Runner: o.runner, Sockets: c.Seats,
			Note: c.Seats.Note, Changed: c.Seats.Wake,
		})
	}
	return o
}

// ServeHooks has hooks run until the function that it returns is called, which runs
// shutdown_script.
func (o *Observers) ServeHooks() (end func()) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); o.runner.Serve(ctx) }()
	return func() {
		o.Hooks.Shutdown()
		stop()
		<-ended
	}
}
