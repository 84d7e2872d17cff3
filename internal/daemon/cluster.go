package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/daemon/member"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/qos"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
)

// openNode opens the cluster node and the parts that act on its leases.
func (d *Daemon) openNode(id store.Identity, external *pki.External) (err error) {
	c := d.file.Config()
	if id.Advertise != "" && !id.Local && advertise.Local(d.env.Addresses, id.Advertise) { // an older version did not record Local
		id, err = d.data.MarkLocal(id)
		if err != nil {
			return err
		}
	}
	if err := d.timings.FollowRaft(); err != nil {
		return fmt.Errorf("collect the metrics of Raft: %w", err)
	}
	d.runners = grouprunner.New(d.kernel, d.file, d.log)
	if d.succession.awaited {
		d.runners.BePassive(faultBeside)
	}
	d.runners.Deadlines, err = wait.NewDeadlines()
	if err != nil {
		return err
	}
	d.tiebreak = tiebreak.New(tiebreak.Config{
		Log: d.log, File: d.file.Config, DataDir: d.data.Path(), Owners: d.runners,
		Links: d.links, Changed: &d.snapshots, LinksChanged: d.linksChanged(),
		IsVirtual: d.isVirtual, SourceTowards: d.env.Addresses.SourceTowards, Warnings: d.tiebreakWarnings, Env: d.env.Tiebreak,
	})
	d.member, err = member.Open(cluster.Options{
		DataDir: d.data, Identity: id, External: external, Listener: d.env.Network.Port(), Machine: d.env.Machine.Facts,
		Peers: c.Raft.Peers, Heartbeat: c.Raft.HeartbeatTimeout, MinHeartbeat: minHeartbeat(d.kernel.Lateness()), Lateness: d.kernel.Lateness(),
		AutoHeartbeat: func() time.Duration {
			return d.file.Config().HeartbeatLimit(cluster.AutoHeartbeatMin, cluster.AutoHeartbeatMax)
		},
		WantedHeartbeat: func() time.Duration { return max(d.tiebreak.WantedTimeout(), d.runners.WantedTimeout()) },
		DelaysRaise:     d.tiebreak.DelaysRaise,
		Predecessor:     d.predecessor(),
		Content:         func() []state.Instance { return placement.InstancesOf(d.file.Config()) },
		OpenRolledBack:  true,
		Order:           d.runners.Order,
		Sink:            d.runners.Sink, Released: d.runners.Released, RoundTrip: d.timings.RoundTrip,
		Owns: d.runners.Owns, Rush: &d.runners.Rush, Deadlines: d.runners.Deadlines, DSCP: c.Raft.DSCP,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return d.env.Network.Dial(ctx, qos.Dialer(c.Raft.DSCP, placement.Source(d.node.Advertise(), d.isVirtual).Control), network, address)
		},
		Pair: d.tiebreak.Keeper(), Tiebreak: tiebreak.Initial(c), PauseClock: d.env.PauseClock, JoinWarnings: d.joinWarnings,
		Log: d.log.With("node", id.Name),
	}, d.env.Addresses, d.file.Config)
	if err != nil {
		return nodeHint(err)
	}
	d.node = d.member.Node
	d.tiebreak.Attach(d.node)
	d.file.Join(d.node)
	if err := d.restage(); err != nil {
		return err
	}
	d.openObservers()
	d.openConnections()
	d.openRunners(advertise.Listen(id, c))
	d.member.Address.Moved = d.conflicts.Moved
	d.file.Applied.Subscribe(d.member.Address)
	d.file.Applied.Subscribe(d.tiebreak)
	d.openServer()
	control := d.member.Control
	d.tiebreak.Routes(d.member.Peers, control)
	api.Handle(control, api.PathCheck, d.file.Check)
	api.Handle(control, api.PathHookRun, d.observers.Hooks.RunAgain)
	control.Handle("GET /", d.observers.Page())
	d.socket = control
	return nil
}

// openRunners builds the group runners and the parts that they share. listen is this node's
// HOST:PORT.
func (d *Daemon) openRunners(listen string) {
	parts := grouprunner.Parts{
		Node: d.node, Checks: d.checks, Resolver: d.resolver, Describe: d.describe, Watchdog: d.watch, IsVirtual: d.isVirtual,
		Backlog:    &d.member.Outages,
		Claims:     func(group string) owner.Listener { return d.conflicts.Of(group) },
		Loss:       func() owner.QuorumLoss { return d.member.Quorum.Loss(boottime.Now()) },
		Announcers: d.observers.Announcers, Hooks: d.observers.Hooks.Activity, Demoting: d.observers.Hooks.Demoting, Inputs: &d.inputs, Snapshots: &d.snapshots,
	}
	if !d.kernel.Witness() {
		d.kernel.Keep(d.memberAt, d.tiebreak.Crowding, keepalivedReturns)
		d.kernel.Hearing.Tell(func(int) { d.inputs.Notify() })
		d.linksChanged().Subscribe(&d.inputs) // a standby must report a lost carrier before the owner hands over to it
		d.openServices()
		parts.Services = d.services
		d.openPlain()
		d.runners.ClusterChanged.Subscribe(d.plain)
		parts.Depart = d.connections.Depart
		d.conflicts = conflict.NewDetector(conflict.Config{
			Reached: func() []string { return []string{d.node.Advertise(), listen} }, IsVirtual: d.isVirtual,
			Log: d.log, Host: d.env.Inspector, Keeper: d.kernel.Keeper, Links: d.kernel.Links, Member: d.runners.MemberOf, Took: d.runners.Took,
			Hybrid: func(a netip.Addr) bool { return vrrp.IsHybrid(d.node.State(), a) },
		})
	}
	d.runners.Open(parts)
}

// minHeartbeat is the heartbeat timeout at which a lease, shortened by the guard's
// lateness, still lasts for half of what it would without: a lease is renewed
// more than twice in the time that it lasts, so one renewal may be lost.
func minHeartbeat(lateness time.Duration) time.Duration {
	return time.Duration(float64(lateness) / (lease.Margin / 2)).Round(time.Millisecond)
}

// describe adds the daemon's part to this node's health report.
func (d *Daemon) describe(h *health.NodeReport) {
	h.Program = d.settings.Program
	if d.node != nil {
		h.DiskFault, h.DrainTimes = d.node.DiskFault(), d.server.DrainTimes.All()
		h.Certificate = pki.Overdue(d.node.External(), time.Now())
		h.NoKnock, h.Knocks = settings.Node{Cluster: d.node.LastKnownState().Settings, File: d.file.Config()}.NoKnock().Is, d.knocker.Results()
	}
	h.Drift, h.OnlyInFile = d.file.LastDrift(), d.file.OnlyInFile()
	h.ConfigError, h.Removal = d.file.NotInForce()
	h.Announcers, h.MasterHooks = d.observers.Announcers.Status(), d.observers.MasterHooks()
	h.Connections, h.Path, h.Disks = d.connections.Status(), d.clientPath.Report(), d.observers.Disks()
	if d.kernel.Guard != nil {
		h.Guard, h.Dropping = string(d.kernel.Guard.Kind()), d.kernel.KeepsDropping()
	}
	h.VRRP, h.Restarting = d.runners.RoutersHere(), d.runners.Restarting()
	h.Conflicts, h.DuplicateIPs = d.conflicts.Reported(), d.conflicts.ReportedDuplicateIPs()
	h.MACs, h.ClientMACs = d.resolver.Hardware()
	if d.kernel.Hearing != nil {
		h.Settling = d.kernel.Hearing.Settling()
	}
}

func nodeHint(err error) error {
	var used *cluster.PortInUseError
	var moved *store.OtherMachineError
	switch {
	case errors.As(err, &used):
		return api.WithHint(err, "set another address with listen in the raft block, or find the process that uses this one: ss -ltnp")
	case errors.As(err, &moved):
		return api.WithHint(err, `if the node no longer runs on the other machine, run "raftvip node move-here"; otherwise join this machine as a new node, with an empty data directory`)
	}
	return err
}
