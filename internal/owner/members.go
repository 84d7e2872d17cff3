package owner

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// inContact reports whether a member has responded to this leader recently.
func (o *Owner) inContact(s *state.State, id string) bool {
	ago, ok := o.cfg.Group.LastAck(id)
	return ok && policy.InContact(ago, s.Heartbeat.Current)
}

func (o *Owner) candidates(s *state.State) []policy.Node {
	connected := func(id string) bool { return o.inContact(s, id) }
	return o.cfg.Advice.Candidates(s, connected, o.leader.pinned)
}

// logUnreachable logs once when a member stops or resumes responding to this leader.
func (o *Owner) logUnreachable(unreachable []string) {
	for _, name := range unreachable {
		if !slices.Contains(o.leader.unreachable, name) {
			o.cfg.Log.Warn("member is not responding to the leader", "member", name)
		}
	}
	for _, name := range o.leader.unreachable {
		if !slices.Contains(unreachable, name) {
			o.cfg.Log.Info("member is responding again", "member", name)
		}
	}
	o.leader.unreachable = unreachable
}

// unreachablePeers returns the names of the members that are not responding to this leader.
func (o *Owner) unreachablePeers(s *state.State) []string {
	var names []string
	if o.lapse.active() || o.cfg.Now()-o.leader.since < time.Second {
		return o.leader.unreachable // after an election or a lapse, not every member has replied yet
	}
	for id, n := range s.Nodes {
		if id != o.cfg.Members.Self().NodeID && !o.inContact(s, id) {
			names = append(names, n.Name)
		}
	}
	return names
}

func (o *Owner) publishReport(faults []string) {
	t := Report{
		Faults: faults, Out: o.outage.Instances, Owning: o.state == owning, Lapsed: o.lapse.stoodIn,
		Coverage: o.coverage(), Foreign: o.monitor.foreign, NotRemoved: o.monitor.notRemoved,
		GaveUp: o.damping.patience.GaveUp(o.cfg.Now()), Loop: o.damping.decision.Loop,
	}
	if t.Owning {
		t.Term = o.periods.latest.term
	}
	o.reportedOwning = t.Owning
	o.cfg.Advice.Publish(t)
}

// coverage returns the report of the addresses that cannot come up, or nil if there are none.
func (o *Owner) coverage() *policy.Coverage {
	coverage := o.unplaced.In(o.outage.In(o.monitor.now))
	if coverage.Missing == 0 {
		return nil
	}
	coverage.Unlisted = min(o.monitor.unlisted, coverage.Missing)
	coverage.Unplugged = coverage.Missing >= coverage.Wanted && !o.monitor.hasCarrier
	return &coverage
}

// setOutage records the part of the group that this node must not own, and logs each new reason.
func (o *Owner) setOutage(out policy.Outage) {
	if out.Reason != o.outage.Reason && out.Reason != "" {
		o.cfg.Log.Warn("this node can own only some instances of the group", "without", strings.Join(out.Instances, ", "), "reason", out.Reason)
	}
	o.outage = out
}
