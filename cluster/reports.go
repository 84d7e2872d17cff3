package cluster

import (
	"context"
	"encoding/json"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/internal/pauses"
	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// These types describe the members. Their packages have the fields.
type (
	// A Report is a node's status, which it sends to the leader every second and after each change.
	Report = reports.Report
	// A SeenReport is a report and its age.
	SeenReport = reports.Seen
	// An Unheard is a live member that does not reply to the reporting node.
	Unheard = reports.Unheard
	// An AutoHeartbeat is one node's part in "heartbeat_timeout auto".
	AutoHeartbeat = pauses.AutoHeartbeat
	// A Pause is a time in which a member stood still.
	Pause = pauses.Pause
)

// AutoHeartbeatMin and AutoHeartbeatMax are the range of "heartbeat_timeout auto".
const AutoHeartbeatMin, AutoHeartbeatMax = pauses.MinTimeout, pauses.MaxTimeout

// openReports builds the exchange of reports, and the watch whose pauses they carry.
func (n *Node) openReports() {
	self := n.opts.Identity
	n.reports = reports.New(reports.Options{
		Self: self.NodeID, Witness: self.Witness, Advertise: n.Advertise, Describe: n.describe, Group: n.Group, Groups: n.all, Changed: n.changed, Log: n.log,
		Client: n.client, Leader: n.leader, FindLeader: n.findLeader, Unreachable: n.beats.Unreachable, Believed: n.believed,
		Received: n.received, Stored: n.reconcileSoon, Accepted: func() { n.setPhase("") }, Failed: n.notBelieved,
	})
	clock := n.opts.PauseClock
	if clock == nil {
		clock = boottime.Now
	}
	n.pauses = pauses.Open(pauses.Options{
		Self: self.NodeID, Boot: func() string { return n.holders.Run.Boot }, Limit: n.opts.AutoHeartbeat, Now: clock, Deadlines: n.opts.Deadlines,
		Dir: n.opts.DataDir.GroupDir(state.DefaultGroup), Members: func() map[string]state.NodeRecord { return n.LastKnownState().Nodes },
		Changed: n.Changed, Client: n.port.Client(), Confirmed: n.reports.Wake, Log: n.log,
	})
}

// SetHealth replaces this node's health report, and sends it at once if it has changed.
func (n *Node) SetHealth(health json.RawMessage) { n.reports.SetHealth(health) }

// FlushHealth sends this node's health report to the leaders of all groups, and waits for their replies.
func (n *Node) FlushHealth(ctx context.Context) { n.reports.FlushHealth(ctx) }

// Reports returns the newest report of every node, as received from the leader or from that node.
func (n *Node) Reports() []SeenReport { return n.reports.All() }

// describe implements reports.Options.Describe.
func (n *Node) describe() Report {
	r := Report{Applied: n.persisted.reported.Load(), Disk: n.DiskHealth(), Level: state.FeatureLevel, Run: n.holders.Run, At: n.group.Position()}
	s := n.State()
	r.Auto = n.pauses.Update(s, s.Founded() && s.Version >= n.start.version, n.reports.Pauses())
	r.MinHeartbeat = max(n.opts.MinHeartbeat, r.Auto.Floor)
	if n.opts.WantedHeartbeat != nil {
		r.MinHeartbeat = max(r.MinHeartbeat, n.opts.WantedHeartbeat())
	}
	r.StateIndex, r.StateHash = n.diverged.Newest()
	if secret := n.Secret(); secret.Generation() > 0 {
		r.Secret, r.OldSecret = secret.Fingerprint(), n.trust.AcceptsOld()
	}
	return r
}

// received records what a report says about its node's address, log and state.
func (n *Node) received(r Report, direct bool) (news bool) {
	if direct {
		n.said(r.NodeID, r.Address)
	} else if r.Address != "" {
		n.heardOf(map[string]string{r.NodeID: r.Address})
	}
	if r.Run.Boot != "" {
		n.holders.Acknowledged(r.NodeID, r.Run.Boot, identity.Position{Index: r.Applied})
	}
	news = n.diverged.Compare(r.NodeID, n.nameOf(r.NodeID), r.StateIndex, r.StateHash)
	if news {
		group.Signal(n.findings.changed)
	}
	return news
}

// groupChanged is called at each change of a group beside the default one.
func (n *Node) groupChanged() {
	n.reconcileSoon()
	n.reports.GroupChanged()
}
