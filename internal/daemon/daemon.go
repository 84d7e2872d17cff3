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
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/daemon/member"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/node/advertise"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/qos"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A Daemon is one running raftvip.
type Daemon struct {
	env      Env
	settings configfile.Settings
	log      *slog.Logger
	started  time.Time
	initial  config.Raft // the raft block at the start

	data      *store.DataDir
	file      *configfile.File
	kernel    *dataplane.Kernel
	member    *member.Member // nil without a cluster
	node      *cluster.Node  // member.Node, or nil
	checks    *check.Checks
	places    *placement.Places        // nil on a witness
	runners   *grouprunner.Set         // nil without a cluster
	plain     *vrrp.Plain              // nil on a witness
	conflicts *server.ConflictDetector // nil on a witness
	tiebreak  *tiebreak.Service        // nil without a cluster
	observers *reporting.Observers
	timings   reporting.Timings
	server    *server.Server
	socket    http.Handler
	watch     *systemd.Watchdog
	beside    beside

	connections *connections.Service // nil on a witness and without a cluster

	leave     context.CancelFunc
	reloading sync.Mutex // one reload at a time: the last one wins everywhere
}

// New builds a daemon: it reads the configuration, opens the data directory, the
// port, the guard and the control socket, and removes what an earlier run left.
// Nothing runs before Run.
func New(s configfile.Settings, env Env) (_ *Daemon, err error) {
	logger := env.Log
	s.Files = env.Files
	d := &Daemon{
		env: env, settings: s, log: logger, started: time.Now(), kernel: &dataplane.Kernel{},
		watch: systemd.NewWatchdog(), timings: reporting.NewTimings(),
	}
	d.file = configfile.Open(s, logger)
	if d.data, err = store.OpenDataDir(d.file.Config().Raft.DataDir); err != nil {
		return nil, dataDirHint(err)
	}
	d.file.Keep(d.data)
	c := d.file.Config()
	d.initial = c.Raft
	opened := d // a return with an error sets d to nil
	defer func() {
		if err != nil {
			opened.close()
		}
	}()
	id, err := ownIdentity(d.data, c, logger)
	if !id.Witness {
		if err := d.refuseRival(c); err != nil {
			return nil, err
		}
	}
	if errors.Is(err, store.ErrEmptyDataDir) && needsNoCluster(c) {
		return d, d.openStandalone()
	}
	if err != nil {
		return nil, d.file.Explain(err)
	}
	d.file.Witness(id.Witness)
	if _, err := advertise.Address(env.Addresses, id, c, nil, placement.FileAddresses(c)); err != nil {
		return nil, err // before the guard is opened
	}
	// The peers judge whether the certificate is valid, because this node's clock may not be set
	// yet.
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

// openKernel opens the guard and the interfaces. A witness does not call it.
func (d *Daemon) openKernel(guardKind string) (err error) {
	d.kernel, err = d.env.Machine.OpenKernel(dataplane.Config{
		Guard: guardKind, PinDir: d.initial.GuardPinDir, Journal: filepath.Join(d.data.Path(), dataplane.JournalFile),
		Lease: store.LongestLease(d.initial.DataDir), Log: d.log,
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

// openNode opens the cluster node and the parts that act on its leases.
func (d *Daemon) openNode(id store.Identity, external *pki.External) (err error) {
	c := d.file.Config()
	if id.Advertise != "" && !id.Local && advertise.Local(d.env.Addresses, id.Advertise) { // an older version did not record Local
		if id, err = d.data.MarkLocal(id); err != nil {
			return err
		}
	}
	if err := d.timings.FollowRaft(); err != nil {
		return fmt.Errorf("collect the metrics of Raft: %w", err)
	}
	d.runners = grouprunner.New(d.kernel, d.file, d.log)
	if d.runners.Deadlines, err = wait.NewDeadlines(); err != nil {
		return err
	}
	d.tiebreak = tiebreak.New(tiebreak.Config{Log: d.log, File: d.file.Config, Owners: d.runners, Links: d.links, IsVirtual: d.isVirtual, Env: d.env.Tiebreak})
	d.member, err = member.Open(cluster.Options{
		DataDir: d.data, Identity: id, External: external, Listener: d.env.Network.Port(), Machine: d.env.Machine.Facts,
		Peers: c.Raft.Peers, Heartbeat: c.Raft.HeartbeatTimeout, MinHeartbeat: minHeartbeat(d.kernel.Lateness()), Lateness: d.kernel.Lateness(),
		Content: func() []state.Instance { return placement.InstancesOf(d.file.Config()) },
		Order:   d.runners.Order,
		Sink:    d.runners.Sink, Released: d.runners.Released, RoundTrip: d.timings.RoundTrip,
		Owns: d.runners.Owns, Rush: &d.runners.Rush, Deadlines: d.runners.Deadlines, DSCP: c.Raft.DSCP,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return d.env.Network.Dial(ctx, qos.Dialer(c.Raft.DSCP, placement.Source(d.node.Advertise(), d.isVirtual).Control), network, address)
		},
		Pair: d.tiebreak.Keeper(), Tiebreak: tiebreak.Initial(c),
		Log: d.log.With("node", id.Name),
	}, d.env.Addresses, d.file.Config)
	if err != nil {
		return nodeHint(err)
	}
	d.node = d.member.Node
	d.tiebreak.Attach(d.node)
	if err := d.file.Join(d.node); err != nil {
		return err
	}
	if err := d.restage(); err != nil {
		return err
	}
	d.openObservers()
	d.openConnections()
	d.openRunners(advertise.Listen(id, c))
	d.member.Address.Moved = d.conflicts.Moved
	d.openServer()
	control := d.member.Control
	d.tiebreak.Routes(d.member.Peers, control)
	api.Handle(control, api.PathCheck, d.file.Check)
	control.Handle("GET /", d.observers.Page())
	d.socket = control
	return nil
}

// openRunners builds the group runners and the parts that they share. listen is this node's
// HOST:PORT.
func (d *Daemon) openRunners(listen string) {
	parts := grouprunner.Parts{
		Node: d.node, Checks: d.checks, Places: d.places, Describe: d.describe, Watchdog: d.watch, IsVirtual: d.isVirtual,
		Claims: func(group string) owner.Listener { return d.conflicts.Of(group) },
		Loss:   func() owner.QuorumLoss { return d.member.Quorum.Loss(boottime.Now()) }, Observe: d.observers.Look,
		Unannounced: d.observers.Announcers.Obstacles, Withdrawn: d.observers.Announcers.Withdrawn,
	}
	if !d.kernel.Witness() {
		d.kernel.Keep(d.memberAt)
		d.kernel.Hearing.Tell(func(int) { d.wake() })
		d.openPlain()
		parts.Turned = d.plain.Turned
		parts.Depart, parts.Observe = d.connections.Depart, func() { d.observers.Look(); d.connections.Look() }
		d.conflicts = server.NewConflictDetector(server.ConflictConfig{
			Reached: func() []string { return []string{d.node.Advertise(), listen} }, IsVirtual: d.isVirtual,
			Log: d.log, Host: d.env.Inspector, Keeper: d.kernel.Keeper, Links: d.kernel.Links, Member: d.runners.MemberOf, Took: d.runners.Took,
			Hybrid: func(a netip.Addr) bool { return vrrp.IsHybrid(d.node.State(), a) },
		})
	}
	d.runners.Open(parts)
	d.file.Notify(d.inForce)
	d.file.NotifyDrift(d.wake)
}

// openObservers builds the checks, hooks, announcers, routes, metrics and status page.
func (d *Daemon) openObservers() {
	d.checks = check.New(check.Config{Config: d.file.Config(), Links: d.env.Tracked, Logger: d.log, Ran: d.timings.CheckRan, Observe: func() { d.observers.Look() }})
	d.observers = reporting.New(reporting.Config{
		Log: d.log, File: d.file.Config, DataDir: d.data.Path(), Checks: d.checks, Node: d.node, Runners: d.runners, Timings: d.timings,
		Routers: d.virtualRouters, Kernel: d.kernel.Routes, Static: func() []vip.Address { return placement.Static(d.file.Config()) }, IsVirtual: d.isVirtual, Witness: d.kernel.Witness(), Service: d.env.Service,
	})
}

// Node returns the cluster node, or nil without a cluster.
func (d *Daemon) Node() *cluster.Node { return d.node }

// Tiebreak returns the tie-breakers, or nil without a cluster.
func (d *Daemon) Tiebreak() *tiebreak.Service { return d.tiebreak }

// Dump writes one of the files that keepalived writes on a signal, and returns its path. what
// is DATA, STATS or JSON.
func (d *Daemon) Dump(what string) (path string, err error) {
	return d.observers.Dump(reporting.Dump(what))
}

// groupViews returns the API server's view of each group.
func (d *Daemon) groupViews() []server.GroupView {
	var out []server.GroupView
	for _, t := range d.runners.All() {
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

// virtualRouters returns this node's VRRP routers for the API server.
func (d *Daemon) virtualRouters() []server.Routers {
	var out []server.Routers
	if d.runners != nil {
		for _, t := range d.runners.All() {
			out = append(out, t.Routers())
		}
	}
	return append(out, d.plain)
}

// vmacs are the interfaces with a virtual MAC, by instance with vrrp hybrid.
func (d *Daemon) vmacs() map[string]string {
	if d.runners == nil {
		return nil
	}
	return d.runners.VMACs()
}

// links returns this node's interfaces. A witness follows none.
func (d *Daemon) links() []vip.Link {
	if d.kernel.Witness() {
		return nil
	}
	return d.kernel.Links.Current()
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
	return placement.IsVirtual(ip, d.file.Config(), d.node.Group(state.DefaultGroup).Tentative())
}

// minHeartbeat is the heartbeat timeout at which a lease, shortened by the guard's
// lateness, still lasts for half of what it would without: a lease is renewed
// more than twice in the time that it lasts, so one renewal may be lost.
func minHeartbeat(lateness time.Duration) time.Duration {
	return time.Duration(float64(lateness) / (lease.Margin / 2)).Round(time.Millisecond)
}

// close closes what New opened. The fields stay set: a request whose connection was cut may still
// use them, and then gets an error.
func (d *Daemon) close() {
	d.kernel.Close()
	if d.data != nil {
		d.data.Close()
	}
}

// describe adds the daemon's part to this node's health report.
func (d *Daemon) describe(h *health.NodeReport) {
	h.Program = d.settings.Program
	if d.node != nil {
		h.DiskFault = d.node.DiskFault()
	}
	h.Drift, h.ConfigError = d.file.LastDrift(), d.file.Refused()
	h.Announcers = d.observers.Announcers.Status()
	h.Connections = d.connections.Status()
	if d.kernel.Guard != nil {
		h.Guard = string(d.kernel.Guard.Kind())
	}
	h.VRRP = d.runners.RoutersHere()
	h.Conflicts, h.DuplicateIPs = d.conflicts.Reported(), d.conflicts.ReportedDuplicateIPs()
	h.MACs, h.ClientMACs = d.places.Hardware()
	if d.kernel.Hearing != nil {
		h.Settling = d.kernel.Hearing.Settling()
	}
}

func dataDirHint(err error) error {
	if errors.Is(err, store.ErrDataDirInUse) {
		return api.WithHint(err, "another daemon uses this data directory; stop it, or choose another directory with --data-dir")
	}
	return err
}

func nodeHint(err error) error {
	var used *cluster.PortInUseError
	var moved *store.OtherMachineError
	switch {
	case errors.As(err, &used):
		return api.WithHint(err, "set another address with listen in the raft block, or find the process that uses this one: ss -ltnp")
	case errors.As(err, &moved):
		return api.WithHint(err, `if the node no longer runs on the other machine, run "raftvip node move-here"; otherwise join this machine as a new node, with an empty data directory`)
	case errors.Is(err, store.ErrRolledBack), errors.Is(err, store.ErrLogLost):
		return api.WithHint(err, `this node must not vote under its old identity: move the data directory away and rejoin with "raftvip join --replace" (with peers and secret_file, just start the daemon)`)
	}
	return err
}
