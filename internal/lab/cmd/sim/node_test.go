//go:build sim

package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/check/checktest"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/vip"
)

const (
	port = 7355
	// uplinkWeight is what a node's priorities lose without its uplink. Without its backend it is in fault.
	uplinkWeight = 25
)

// A node is a machine, which outlives its processes.
type node struct {
	w       *world
	name    string
	ip      netip.Addr
	dir     string
	witness bool
	// priorities are those of the instances, one for each of vips.
	priorities []int
	file       *config.Config
	tracked    *checktest.FakeLinks
	// penalty and unfit are what the fault that lasts means for the choice of an owner.
	penalty int
	unfit   bool
	disk    disk
	// logRead is not nil while nobody reads the node's log, and is closed when that ends.
	logRead chan struct{}

	*process
}

// A process is the parts of a daemon that decide on ownership, joined as internal/daemon does it.
type process struct {
	kernel   *fakeKernel
	listener *listener
	cluster  *cluster.Node
	checks   *check.Checks
	seats    *grouprunner.Set
	server   *server.Server
	control  *http.ServeMux
	tiebreak *tiebreak.Service
	// term is SIGTERM; ended is closed when all parts have returned.
	term  context.CancelFunc
	ended chan struct{}
}

func (n *node) address() netip.AddrPort { return netip.AddrPortFrom(n.ip, port) }

// Config and Fault implement seat.File.
func (n *node) Config() *config.Config { return n.file }
func (n *node) Fault() string          { return "" }

// ignored takes what is meant for systemd's watchdog and for the listener to foreign claims.
type ignored struct{}

func (ignored) Beat(string)          {}
func (ignored) Forget(string)        {}
func (ignored) Follow([]vip.Address) {}

// reload puts the node's priorities and the world's ownership in force here.
func (n *node) reload() {
	var text strings.Builder
	fmt.Fprintf(&text, "raft {\n ownership %s\n}\n", n.w.ownership)
	for i, priority := range n.priorities {
		fmt.Fprintf(&text, "vrrp_instance V%d {\n interface eth0\n virtual_router_id %[1]d\n priority %d\n virtual_ipaddress {\n %v/24\n }\n"+
			" track_interface {\n uplink weight -%d\n backend\n }\n}\n", i+1, priority, vips[i], uplinkWeight)
	}
	file, problems := config.LoadBytes("raftvip.conf", []byte(text.String()), config.Options{HostName: n.name})
	if file == nil {
		n.w.fail("file of %s: %v", n.name, problems)
	}
	if n.file = file; n.process != nil {
		n.checks.Reload(file)
		n.seats.Wake()
	}
}

// start waits for the end of the last process, and starts one on a fresh kernel.
func (n *node) start() {
	if n.process != nil {
		<-n.ended
		n.kernel.powerOff()
	}
	queue := logqueue.New(n)
	w, log := n.w, slog.New(slog.NewTextHandler(queue, nil)).With("on", n.name)
	stopLog := queue.Start(func(dropped int) { w.say("%s dropped %d log lines", n.name, dropped) })
	members := http.NewServeMux()
	p := &process{listener: w.net.listen(n.address()), control: http.NewServeMux(), ended: make(chan struct{})}
	p.kernel = newFakeKernel(n.ip, func(vip netip.Addr, yes bool) { w.answers(n, vip, yes) })
	k, places := &dataplane.Kernel{}, (*placement.Places)(nil)
	if !n.witness {
		k = dataplane.Over(p.kernel, p.kernel, log)
		k.Guard = p.kernel
		k.Keep(func(netip.Addr) string { return "" })
		places = placement.New(placement.Config{Log: log, File: n.Config, Links: k.Links, Virtual: k.VMACs, Unguarded: k.Unguarded, VMACs: func() map[string]string { return nil }})
	}
	data, err := store.OpenDataDir(n.dir)
	w.must(err)
	id, err := data.Identity()
	w.must(err)
	p.seats = grouprunner.New(k, n, log)
	isVirtual := func(a netip.Addr) bool { return slices.Contains(vips, a) }
	p.tiebreak = tiebreak.New(tiebreak.Config{
		Log: log, File: n.Config, Owners: p.seats, Links: func() []vip.Link { return nil }, IsVirtual: isVirtual,
		Network: access{n, p}, Register: access{n, p},
	})
	p.cluster, err = cluster.OpenNode(cluster.Options{
		DataDir: data, Identity: id, Listener: p.listener, Dial: p.listener.dial, Advertise: n.address().String(), Peers: w.peers,
		Heartbeat: heartbeat, Lateness: k.Lateness(), Order: p.seats.Order, Sink: p.seats.Sink, Released: p.seats.Released, Log: log,
		Owns: p.seats.Owns, Rush: &p.seats.Rush, Handler: members, Pair: p.tiebreak.Keeper(), Tiebreak: tiebreak.Initial(n.file),
		Machine: func() machine.Facts { return machine.Facts{} },
		Content: func() []state.Instance { return placement.InstancesOf(n.file) },
	})
	w.must(err)
	p.tiebreak.Attach(p.cluster)
	p.checks = check.New(check.Config{Config: n.file, Links: n.tracked, Logger: log})
	p.seats.Open(grouprunner.Parts{
		Node: p.cluster, Checks: p.checks, Places: places, Watchdog: ignored{}, Observe: func() {}, Describe: func(*health.NodeReport) {},
		Claims:      func(string) owner.Listener { return ignored{} },
		Loss:        func() owner.QuorumLoss { return owner.QuorumLoss{} },
		IsVirtual:   isVirtual,
		Unannounced: func() *announce.Obstacles { return &announce.Obstacles{} },
	})
	p.server = server.New(server.Config{
		Node: p.cluster, Data: data, Daemon: served{process: p}, File: servedFile{node: n}, Hints: p.seats, Checks: p.checks, Quorum: server.NewQuorumWatch(log), Log: log,
		Tiebreaker: p.tiebreak,
	})
	p.server.Routes(members, p.control)
	p.tiebreak.Routes(members, p.control)
	var ctx context.Context
	ctx, p.term = context.WithCancel(context.Background())
	n.process = p
	go func() {
		defer close(p.ended)
		defer stopLog(time.Millisecond)
		defer data.Close()
		p.run(ctx, k, func(err error) {
			if !p.kernel.orphaned {
				w.must(err)
			}
		})
	}()
}

// run ends the parts in the daemon's order: ownership, addresses, membership.
func (p *process) run(owning context.Context, k *dataplane.Kernel, result func(error)) {
	keeping, stopKeeping := context.WithCancel(context.Background())
	voting, stopVoting := context.WithCancel(context.Background())
	var keepers, rest sync.WaitGroup
	rest.Go(func() { result(p.cluster.Run(voting)) })
	rest.Go(func() { result(p.checks.Run(owning)) })
	rest.Go(func() { p.tiebreak.Run(owning) })
	keepers.Go(func() {
		if <-keeping.Done(); !p.kernel.orphaned {
			p.tiebreak.Leave(keeping)
		}
	})
	if !k.Witness() {
		keepers.Go(func() { result(k.Keeper.Run(keeping)) })
		keepers.Go(func() { k.Links.Run(keeping) })
	}
	result(p.seats.Run(owning, keeping, voting))
	stopKeeping()
	keepers.Wait()
	p.seats.WaitReleased()
	stopVoting()
	rest.Wait()
	p.seats.WaitRecorded()
}

// kill is kill -9 for the network and the kernel. Goroutines cannot be killed: they end unheard.
func (n *node) kill() {
	n.kernel.orphaned = true
	n.listener.Close()
	n.w.net.reset(n.ip)
	n.term()
}
