package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/advertise"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/audit"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/vip"
)

// A Daemon is one running raftvip.
type Daemon struct {
	settings configfile.Settings
	log      *slog.Logger
	started  time.Time
	begun    config.Raft // what the daemon was started with

	data      *store.DataDir
	file      *configfile.File
	kernel    *dataplane.Kernel
	node      *cluster.Node // nil without a cluster
	checks    *check.Checks
	places    *placement.Places   // nil on a witness
	seats     *grouprunner.Seats  // nil without a cluster
	plain     *vrrp.Plain         // nil on a witness
	claims    *server.Claims      // nil on a witness
	reached   *advertise.Follower // nil without a cluster
	observers *reporting.Observers
	timings   reporting.Timings
	quorum    *server.QuorumWatch
	server    *server.Server
	socket    http.Handler
	watch     *systemd.Watchdog

	leave context.CancelFunc
	// again: a new daemon is to take this one's place in the process when Run has ended.
	again     atomic.Bool
	reloading sync.Mutex // one reload at a time: the last one wins everywhere
}

// New builds a daemon: it reads the configuration, opens the data directory, the
// port, the guard and the control socket, and removes what an earlier run left.
// Nothing runs before Run. logger may be nil.
func New(s configfile.Settings, logger *slog.Logger) (_ *Daemon, err error) {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	d := &Daemon{
		settings: s, log: logger, started: time.Now(), kernel: &dataplane.Kernel{},
		watch: systemd.NewWatchdog(), quorum: server.NewQuorumWatch(logger), timings: reporting.NewTimings(),
	}
	d.file = configfile.Open(s, logger)
	if d.data, err = store.OpenDataDir(d.file.Config().Raft.DataDir); err != nil {
		return nil, dataDirHint(err)
	}
	d.file.Keep(d.data)
	c := d.file.Config()
	d.begun = c.Raft
	opened := d // a return with an error sets d to nil
	defer func() {
		if err != nil {
			opened.close()
		}
	}()
	id, err := ownIdentity(d.data, c, logger)
	if errors.Is(err, store.ErrEmptyDataDir) && needsNoCluster(c) {
		return d, d.openStandalone()
	}
	if err != nil {
		return nil, d.file.Explain(err)
	}
	d.file.Witness(id.Witness)
	if err := mayListen(id, c); err != nil {
		return nil, err
	}
	// Whether the certificate is valid is for the peers to judge: this node's clock may not be set yet.
	external, err := pki.LoadExternal(c.Raft.TLS.CA, c.Raft.TLS.Cert, c.Raft.TLS.Key)
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	if refused := d.file.Refused(); refused != "" {
		logger.Error("the configuration file has errors", "reason", refused)
	}
	for _, w := range c.Warnings {
		logger.Warn("configuration", "at", w.Pos.String(), "reason", w.Message)
	}
	if !id.Witness {
		if err := d.openKernel(c.Raft.Guard); err != nil {
			return nil, err
		}
	}
	return d, d.openNode(id, external)
}

// openKernel takes hold of the interfaces. A witness does not.
func (d *Daemon) openKernel(guardKind string) (err error) {
	d.kernel, err = dataplane.Open(dataplane.Config{
		Guard: guardKind, PinDir: d.begun.GuardPinDir, Journal: filepath.Join(d.data.Path(), dataplane.JournalFile),
		Lease: store.LongestLease(d.begun.DataDir), Log: d.log,
	})
	if err != nil {
		d.kernel = &dataplane.Kernel{}
		return err
	}
	d.places = placement.New(placement.Config{
		Log: d.log, File: d.file.Config, Links: d.kernel.Links, Hearing: d.kernel.Hearing,
		VMACs: d.vmacs, Virtual: d.kernel.VMACs, Unguarded: d.kernel.Unguarded,
	})
	return nil
}

// openNode makes this node a member of its cluster, and what owns by its leases.
func (d *Daemon) openNode(id store.Identity, external *pki.External) error {
	cache, err := d.data.Cache()
	if err != nil {
		return err
	}
	c := d.file.Config()
	if id.Advertise != "" && !id.Local && advertise.Local(id.Advertise) { // from before that was noted
		if id, err = d.data.MarkLocal(id); err != nil {
			return err
		}
	}
	reached, err := advertise.Address(id, c, cache.Addresses, placement.FileAddresses(c))
	if err != nil {
		return err
	}
	if err := d.timings.FollowRaft(); err != nil {
		return fmt.Errorf("measure Raft: %w", err)
	}
	d.seats = grouprunner.New(d.kernel, d.file, d.log)
	listen := advertise.Listen(id, c)
	nodeMux, control := http.NewServeMux(), http.NewServeMux()
	d.node, err = cluster.OpenNode(cluster.Options{
		DataDir: d.data, Identity: id, External: external,
		Listen: listen, Advertise: reached,
		Peers: c.Raft.Peers, Heartbeat: c.Raft.HeartbeatTimeout, MinHeartbeat: minHeartbeat(d.kernel.Lateness()), Lateness: d.kernel.Lateness(),
		Content: func() []state.Instance { return placement.InstancesOf(d.file.Config()) },
		Order:   d.seats.Order,
		Sink:    d.seats.Sink, Released: d.seats.Released, RoundTrip: d.timings.RoundTrip,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			dialer := net.Dialer{ControlContext: placement.Source(d.node.Advertise(), d.isVirtual).Control}
			return dialer.DialContext(ctx, network, address)
		},
		Restart: func() { d.again.Store(true); d.leave() },
		Handler: audit.Requests(d.log, nodeMux), Log: d.log.With("node", id.Name), RaftLog: d.log.With("node", id.Name),
	})
	if err != nil {
		return nodeHint(err)
	}
	if err := d.file.Join(d.node); err != nil {
		return err
	}
	d.checks = check.New(check.Config{Config: c, Logger: d.log, Ran: d.timings.CheckRan, Observe: func() { d.observers.Look() }})
	d.openObservers()
	d.openSeats(listen)
	d.reached = advertise.NewFollower(advertise.Follower{
		Node: d.node, File: d.file.Config, Log: d.log, Moved: d.claims.Moved,
		Virtual: func() []netip.Addr {
			return append(placement.FileAddresses(d.file.Config()), d.node.State().VirtualAddresses()...)
		},
	})
	d.openServer()
	d.server.Routes(nodeMux, control)
	api.Handle(control, api.PathCheck, d.file.Check)
	control.Handle("GET /", d.observers.Page())
	d.socket = control
	return nil
}

// openSeats makes what the seats share, and them. listen is HOST:PORT where this node
// listens.
func (d *Daemon) openSeats(listen string) {
	parts := grouprunner.Parts{
		Node: d.node, Checks: d.checks, Places: d.places, Describe: d.describe, Watchdog: d.watch, IsVirtual: d.isVirtual,
		Claims: func(group string) owner.Listener { return d.claims.Of(group) },
		Loss:   func() owner.QuorumLoss { return d.quorum.Loss(boottime.Now()) }, Observe: d.observers.Look,
		Unannounced: d.observers.Announcers.Obstacles,
	}
	if !d.kernel.Witness() {
		d.kernel.Keep(d.memberAt)
		d.kernel.Hearing.Tell(func(int) { d.look() })
		d.openPlain()
		parts.Turned = d.plain.Turned
		d.claims = server.NewClaims(server.ClaimsConfig{
			Reached: func() []string { return []string{d.node.Advertise(), listen} }, IsVirtual: d.isVirtual,
			Log: d.log, Keeper: d.kernel.Keeper, Links: d.kernel.Links, Member: d.seats.MemberOf, Took: d.seats.Took,
			Hybrid: func(a netip.Addr) bool { return vrrp.IsHybrid(d.node.State(), a) },
		})
	}
	d.seats.Open(parts)
	d.file.Notify(d.inForce)
}

// openServer makes what answers operators and members.
func (d *Daemon) openServer() {
	c := server.Config{
		Node: d.node, Data: d.data,
		Groups: d.operated, Hints: d.seats, Describe: d.describe, Quorum: d.quorum,
		Places: d.places, Links: d.kernel.Links, Claims: d.claims, Routers: d.virtualRouters, Checks: d.checks, Hooks: d.observers.Hooks.Runs, Items: d.observers.Problems, Announcers: d.observers.Announcers,
		File: d.file.Config, FileStatus: d.file.Status, CheckFile: func() *doctor.File { return d.file.OnDisk(d.settings) }, Reload: d.Reload, Leave: func() { d.leave() },
		Program: d.settings.Program, Started: d.started, Log: d.log,
	}
	if d.kernel.Guard != nil {
		c.Guard, c.Platform = d.kernel.Guard, machine.OnPlatform()
	}
	d.server = server.New(c)
	d.observers.Server = d.server
}

// openObservers makes what tells others what this node is.
func (d *Daemon) openObservers() {
	d.observers = reporting.New(reporting.Config{
		Log: d.log, File: d.file.Config, DataDir: d.data.Path(), Checks: d.checks, Node: d.node, Seats: d.seats, Timings: d.timings,
		Routers: d.virtualRouters, Kernel: d.kernel.Routes, Static: func() []vip.Address { return placement.Static(d.file.Config()) }, IsVirtual: d.isVirtual, Witness: d.kernel.Witness(), Listen: d.begun.MetricsListen,
	})
}

// Dump writes one of the files that keepalived writes on a signal, and returns its path. what
// is DATA, STATS or JSON.
func (d *Daemon) Dump(what string) (path string, err error) {
	return d.observers.Dump(reporting.Dump(what))
}

// operated are the seats as operators ask about them.
func (d *Daemon) operated() []server.GroupView {
	var out []server.GroupView
	for _, t := range d.seats.All() {
		g := d.node.Group(t.ID)
		if g == nil {
			continue
		}
		out = append(out, server.GroupView{
			ID: t.ID, Name: d.node.GroupName(t.ID), Group: g, Owner: t.Owner, Kept: t.Kept,
			State: t.State, Report: t.Report, Apply: g.Apply,
		})
	}
	return out
}

// virtualRouters are those of this node, for operators.
func (d *Daemon) virtualRouters() []server.Routers {
	var out []server.Routers
	if d.seats != nil {
		for _, t := range d.seats.All() {
			out = append(out, t.Routers())
		}
	}
	return append(out, d.plain)
}

// vmacs are the interfaces with a virtual MAC, by instance with vrrp hybrid.
func (d *Daemon) vmacs() map[string]string {
	if d.seats == nil {
		return nil
	}
	return d.seats.VMACs()
}

// memberAt names the member that is reached at an address, or is "".
func (d *Daemon) memberAt(addr netip.Addr) string {
	for _, n := range d.node.State().Nodes {
		if at, err := netip.ParseAddrPort(n.Address); err == nil && at.Addr().Unmap() == addr {
			return n.Name
		}
	}
	return ""
}

// isVirtual reports whether an address is one of the cluster's or of this node's file.
func (d *Daemon) isVirtual(ip netip.Addr) bool {
	if d.node == nil {
		return placement.IsVirtual(ip, d.file.Config(), nil)
	}
	return placement.IsVirtual(ip, d.file.Config(), d.node.State())
}

// minHeartbeat is the heartbeat timeout at which a lease, shortened by the guard's
// lateness, still lasts for half of what it would without: a lease is renewed
// more than twice in the time that it lasts, so one renewal may be lost.
func minHeartbeat(lateness time.Duration) time.Duration {
	return time.Duration(float64(lateness) / (lease.Margin / 2)).Round(time.Millisecond)
}

// close closes what New opened. The fields stay: a request whose connection was cut may
// still be looking at them, and then gets an error.
func (d *Daemon) close() {
	d.kernel.Close()
	if d.data != nil {
		d.data.Close()
	}
}

// describe adds what the daemon knows to this node's hint.
func (d *Daemon) describe(h *health.Hint) {
	h.Program = d.settings.Program
	if d.node != nil {
		h.DiskFault = d.node.DiskFault()
	}
	h.Drift, h.ConfigError = d.file.Drift(), d.file.Refused()
	h.Announcers = d.observers.Announcers.Status()
	if d.kernel.Guard != nil {
		h.Guard = string(d.kernel.Guard.Kind())
	}
	h.VRRP = d.seats.RoutersHere()
	h.Claims, h.Twins = d.claims.Hints(), d.claims.TwinHints()
	h.MACs, h.Fronts = d.places.Hardware()
	if d.kernel.Hearing != nil {
		h.Settling = d.kernel.Hearing.Settling()
	}
}

func dataDirHint(err error) error {
	if errors.Is(err, store.ErrDataDirInUse) {
		return api.WithHint(err, "a daemon runs with this data dir; name another one with --data-dir")
	}
	return err
}

func nodeHint(err error) error {
	var used *cluster.PortInUseError
	var moved *store.OtherMachineError
	switch {
	case errors.As(err, &used):
		return api.WithHint(err, "choose another address with listen in the raft block, or find who has it with: ss -ltnp")
	case errors.As(err, &moved):
		return api.WithHint(err, `if its node runs nowhere else any more: raftvip node move-here; else join this machine as a node of its own, with an empty data dir`)
	case errors.Is(err, store.ErrRolledBack), errors.Is(err, store.ErrLogLost):
		return api.WithHint(err, `this node must not vote under its old identity: move the data dir away and come back with "raftvip join --replace" (with peers and secret_file, just start it)`)
	}
	return err
}
