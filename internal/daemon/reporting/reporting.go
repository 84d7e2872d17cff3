// Package reporting passes this node's state on to the parts that follow it: hooks, announcers,
// routes, the status page, metrics and keepalived's dump files.
//
// Each part takes a snapshot in its own loop. No part that owns or votes waits for them.
package reporting

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync/atomic"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/monitor/statuspage"
	routedpair "github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/route"
)

// hooksFile, in the data directory, records which hooks have run.
const hooksFile = "hooks.json"

// Config has the parts of the daemon that are observed.
type Config struct {
	Log     *slog.Logger
	File    func() *config.Config // the node's file as last read
	DataDir string
	Checks  *check.Checks
	// Node and Runners are nil without a cluster.
	Node    *cluster.Node
	Runners *grouprunner.Set
	// Routers are the virtual routers of this node.
	Routers func() []status.VirtualRouters
	// Kernel receives routes, rules and static addresses. It is nil on a witness.
	Kernel route.Kernel
	// Snapshots says when this node's state may have changed. Inputs is notified when the owners must
	// decide again.
	Snapshots, Inputs *wait.Signal
	// IsVirtual reports whether an address is one of the cluster's or of the node's file.
	IsVirtual func(netip.Addr) bool
	// Witness: this node never owns.
	Witness bool
	Service systemd.Manager
	// Timings are what the parts of the daemon measure for the metrics.
	Timings Timings
	// OpenCloud is that of announce.Config.
	OpenCloud func(message.Cloud) announce.Driver
	// RunHook, if not nil, replaces the executor of the hooks.
	RunHook HookRunner
	// Mounted is disks.Table.Mounted.
	Mounted func() ([]string, error)
	// Pair is unused without a cluster.
	Pair Pair
	// Passive leaves hooks, routes and announcements to keepalived until Succeed, or as the last process has left them until Continue.
	Passive bool
	// KeepalivedReturns reports whether "raftvip migrate --undo" is starting keepalived.
	KeepalivedReturns func() bool
}

// A HookRunner runs the commands of the hooks.
type HookRunner = hook.Runner

// A Pair is the tie-breaker's part in the hooks and announcers: a tiebreak.Service.
type Pair interface {
	// Apart and ApartRouted are those of announce.Config.
	Apart(group string) bool
	ApartRouted(group string) bool
	// Routed reports whether the cluster is a pair under tiebreak routed.
	Routed() bool
	// Repeats returns hook.Ownership.Repeat and hook.Present.Urgent of a group, by name.
	Repeats(name string) (count uint64, urgent bool)
}

// Observers are the parts that follow this node's state.
type Observers struct {
	Config
	Hooks *hook.Hooks
	// Announcers make the network deliver addresses where ARP cannot. It is nil on a witness and
	// without a cluster.
	Announcers *announce.Announcers
	// Routes has the routes and rules that go with the addresses; nil on a witness.
	Routes *route.Reconciler
	// Server provides the status. It is set before anything is served.
	Server *server.Server
	runner *script.Executor // of hooks
	// masters are the instances that this node was master of, for Routes.
	masters  map[string]bool
	handoffs handoffs
	disks    *sharedDisks
	outages  statuspage.Outages
	// hadLeader is set once the cluster has had a leader since this daemon started.
	hadLeader atomic.Bool

	// expecting is set by ExpectKeepalived.
	passive, expecting atomic.Bool
	// legacy has the argument of Succeed until Routes has seen it, and inherited then has its items.
	legacy      atomic.Pointer[[]string]
	inherited   []route.Item
	inheritance chan hook.Inheritance // cap 1
	// carried and kept are the same for Continue.
	carried atomic.Pointer[carried]
	kept    []route.Item
}

// New builds the observers and starts nothing.
func New(c Config) *Observers {
	o := &Observers{Config: c, runner: script.NewExecutor(), disks: newSharedDisks()}
	o.Hooks = hook.New(hook.Config{
		Log: c.Log, File: c.File, Present: o.presentForHooks, Snapshots: c.Snapshots, Runner: cmp.Or[hook.Runner](c.RunHook, o.runner), Started: c.Checks.Started, Say: c.Service.Status,
		Path: filepath.Join(c.DataDir, hooksFile), Changed: c.Inputs,
		Status: func() api.Status { return o.Server.Status.Here() }, Public: public[api.Status],
	})
	if c.Passive {
		o.passive.Store(true)
		o.inheritance, o.Hooks.Inherit = make(chan hook.Inheritance, 1), o.awaitInheritance
	}
	if !c.Witness {
		o.Routes = route.NewReconciler(route.Config{Kernel: c.Kernel, Wanted: o.items, Inherited: o.inheritedItems, Kept: o.keptItems, Log: c.Log, Looked: o.Hooks.Wake, Told: func(all []route.Problem) {
			c.Checks.Miss(missing(c.File(), all))
		}})
		c.Snapshots.Subscribe(routesSubscriber{o.Routes})
	}
	if !c.Witness && c.Node != nil {
		o.Hooks.AwaitRelease, o.Hooks.Disks, o.Hooks.Routed = o.awaitRelease, o.sharedNow, c.Pair.Routed
		o.Announcers = announce.New(announce.Config{
			Log: c.Log, Node: c.Node.Self().Name, File: c.File, Instances: o.announced, Lease: c.Runners.Lease, Runner: o.runner, Sockets: c.Runners,
			Note: c.Runners.Note, Snapshots: c.Snapshots, Changed: c.Inputs,
			Peers: c.Runners.PeerAnnouncers, Useless: c.Runners.Useless, Indispensable: c.Runners.Indispensable,
			Apart: c.Pair.Apart, ApartRouted: c.Pair.ApartRouted, OpenCloud: c.OpenCloud,
		})
	}
	return o
}

type routesSubscriber struct{ *route.Reconciler }

func (r routesSubscriber) Notify() { r.Look() }

func (o *Observers) presentForHooks() []hook.Present {
	s := o.snapshot()
	all := o.present(s)
	for i, p := range all {
		if o.Node != nil && p.State == hook.Master {
			all[i].Ownership.Repeat, all[i].Urgent = o.Pair.Repeats(p.OwnedBy)
		}
	}
	return routed(s.File, all, o.Routes.Tried)
}

// HookProgress says how far the hooks of a group have come, by its name.
func (o *Observers) HookProgress(group string) routedpair.Hooks {
	stage := o.Hooks.Stage(group)
	began, ended := o.Hooks.LastClaim(group)
	return routedpair.Hooks{Claiming: stage == hook.Claiming, Releasing: stage == hook.Releasing, Idle: stage == hook.Idle, Began: began, Ended: ended}
}

// ServeHooks starts the executor of hooks. The function that it returns runs shutdown_script and
// stops the executor.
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

// HookRuns returns the last run of each hook. The master hook of a routed standby is outdated: it fails whenever that node is cut off,
// and nothing runs it again.
func (o *Observers) HookRuns() []api.Hook {
	runs := o.Hooks.Runs()
	for i, run := range runs {
		if o.Node != nil && o.Pair.Routed() && run.State == string(hook.Master) && !o.Hooks.IsMaster(hook.Subject{Kind: run.Kind, Name: run.Name}) {
			runs[i].Outdated, runs[i].Retry = true, false
		}
	}
	return runs
}
