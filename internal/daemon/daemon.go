package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/daemon/member"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/network/cards/survey"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/transport/pki"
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

	data       *store.DataDir
	file       *configfile.File
	kernel     *dataplane.Kernel
	member     *member.Member // nil without a cluster
	node       *cluster.Node  // member.Node, or nil
	checks     *check.Checks
	resolver   *placement.Resolver // nil on a witness
	runners    *grouprunner.Set    // nil without a cluster
	plain      *vrrp.Plain         // nil on a witness
	conflicts  *conflict.Detector  // nil on a witness
	tiebreak   *tiebreak.Service   // nil without a cluster
	observers  *reporting.Observers
	timings    reporting.Timings
	server     *server.Server
	socket     http.Handler
	watch      *systemd.Watchdog
	virtuals   placement.Virtuals
	beside     beside
	succession succession
	note       *inplace.Note // of the process that this one continues, or nil

	connections *connections.Service // nil on a witness and without a cluster
	knocker     *knock.Knocker       // likewise
	services    *service.Tracker     // likewise
	clientPath  *clientpath.Watcher  // likewise
	cards       *survey.Surveyor     // likewise, and in a cloud

	// inputs is notified when something changes that ownership is decided from, and snapshots when
	// anything changes that a snapshot shows. Each part subscribes itself.
	inputs, snapshots wait.Signal

	leave     context.CancelFunc
	stopping  atomic.Bool
	reloading wait.Mutex // one reload at a time: the last one wins everywhere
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
	d.file.Changed.Subscribe(&d.inputs)
	d.inputs.Subscribe(&d.snapshots)
	if d.data, err = store.OpenDataDir(d.file.Config().Raft.DataDir); err != nil {
		return nil, dataDirHint(err)
	}
	stored, err := d.data.Identity() // ownIdentity reports the error
	d.file.Keep(d.data, err == nil && stored.HasLog)
	c := d.file.Config()
	d.initial = c.Raft
	opened := d // a return with an error sets d to nil
	defer func() {
		if err != nil {
			opened.close()
		}
	}()
	id, err := ownIdentity(d.data, c, logger)
	d.takeNote(id.NodeID)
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
		Lease: store.LongestLease(d.initial.DataDir), Carried: d.carried(), Supervised: d.watch.Watched(), Log: d.log,
	})
	if err != nil {
		d.kernel = &dataplane.Kernel{}
		return err
	}
	d.resolver = placement.New(placement.Config{
		Log: d.log, File: d.file.Config, Links: d.kernel.Links, Hearing: d.kernel.Hearing,
		VMACs: d.vmacs, Virtual: d.kernel.VMACs, Unguarded: d.kernel.Unguarded,
	})
	return nil
}

// openObservers builds the checks, hooks, announcers, routes, metrics and status page.
func (d *Daemon) openObservers() {
	d.checks = check.New(check.Config{Config: d.file.Config(), Links: d.env.Tracked, Logger: d.log, Ran: d.timings.CheckRan, Changed: &d.inputs, KeepsFiles: d.succession.awaited || d.note != nil})
	d.checks.Follow(d.file, &d.file.Applied)
	d.observers = reporting.New(reporting.Config{
		Log: d.log, File: d.file.Config, DataDir: d.data.Path(), Checks: d.checks, Node: d.node, Runners: d.runners, Timings: d.timings,
		Routers: d.virtualRouters, Kernel: d.kernel.Routes, IsVirtual: d.isVirtual, Witness: d.kernel.Witness(), Service: d.env.Service,
		Snapshots: &d.snapshots, Inputs: &d.inputs, OpenCloud: d.env.OpenCloud, RunHook: d.env.RunHook, Pair: d.tiebreak,
		Passive: d.succession.awaited || d.note != nil, KeepalivedReturns: keepalivedReturns, Mounted: d.env.Mounted,
	})
	if d.tiebreak != nil {
		d.tiebreak.Observe(d.observers.Announcers, d.observers.HookProgress)
	}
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

// linksChanged returns the signal for a new result of links, or nil on a witness.
func (d *Daemon) linksChanged() *wait.Signal {
	if d.kernel.Witness() {
		return nil
	}
	return &d.kernel.Links.Changed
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
		return d.virtuals.Has(ip, d.file.Config(), nil)
	}
	return d.virtuals.Has(ip, d.file.Config(), d.node.Group(state.DefaultGroup).StateToOwn())
}

// close closes what New opened. The fields stay set: a request whose connection was cut may still
// use them, and then gets an error.
func (d *Daemon) close() {
	d.kernel.Close()
	if d.data != nil {
		d.data.Close()
	}
}

func dataDirHint(err error) error {
	if errors.Is(err, store.ErrDataDirInUse) {
		return api.WithHint(err, `another daemon uses this data directory, and may be serving clients: see "raftvip status"; a second daemon needs its own --data-dir`)
	}
	return err
}
