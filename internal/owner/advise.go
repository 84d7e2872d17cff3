package owner

import (
	"cmp"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// damping is what the loop remembers across terms to hold back hand-overs that do not help.
type damping struct {
	retries  policy.Retries
	patience policy.Patience
	misses   policy.Misses
	// handedIn is the term of this node's last hand-over.
	handedIn uint64
	// decision is the policy's last one, or zero if this node cannot have a lease.
	decision policy.Decision
}

// advise asks the policy whether the group should move, and completes in with the answer. It returns
// the time after which the policy must be asked again. awaited is that of Resolved.
func (o *Owner) advise(in *ownInputs, s *state.State, awaited int) time.Duration {
	self, nodes := o.cfg.Members.Self().NodeID, o.candidates(s)
	release, _ := o.cfg.Group.LastRelease()
	for i, n := range nodes {
		nodes[i].HandedOver = n.ID == release.From && release.Term+1 == in.standing.Term
		if n.Self && in.was == owning {
			nodes[i].Coverage = n.Coverage.Excusing(awaited)
		}
		if n.Self {
			in.self = nodes[i]
		}
	}
	o.leader.successor = successorAmong(nodes)
	nodes, missed := o.damping.misses.Without(in.now, nodes)
	// The target of a manual transfer is not preempted, even before its lease is confirmed and
	// it owns the group.
	holds := in.was == owning || o.leader.pinned
	o.leader.policy, in.decision = policy.Step(o.leader.policy, in.now, self, holds, nodes)
	if in.was == owning {
		in.decision = o.damping.patience.Review(in.now, in.decision, in.self, nodes)
	}
	if last, ok := o.ownerBeforeRestart(in.standing, s, nodes); ok && !holds {
		in.decision = policy.AfterRestart(in.decision, in.now-o.leader.since, nextOwner(in.decision, nodes), last)
	}
	if !holds && o.isFirstLeader(in.standing, s) {
		in.decision = policy.AfterReturn(in.decision, in.now-in.standing.Since, in.self, nodes)
	}
	o.considerRelay(in, nodes)
	if in.decision.Transfer {
		in.decision, in.handover = o.damping.retries.Next(in.decision, o.leader.policy, in.now, self, holds, o.state == owning, nodes)
	}
	if passesOn := in.self.Witness && in.handover; passesOn && release.To == self && release.Term+1 == in.standing.Term {
		in.decision.Reason += "; before that: " + release.Reason // the history has one entry for both steps
	}
	in.decision.Loop = cmp.Or(in.decision.Loop, missed)
	return in.decision.NextCheck
}

func (o *Owner) considerRelay(in *ownInputs, nodes []policy.Node) {
	isFit := o.monitor.hasCarrier && len(in.self.Faults) == 0
	if isFit && !o.leader.wasFit { // the wait for a hook that raises the link was no drop
		o.leader.wasFit, o.leader.drops = true, policy.Drops{}
	}
	canServe := isFit && !in.self.Drained
	unable := min(o.leader.drops.Note(in.now, canServe), in.now-o.leader.since)
	tenure := policy.Tenure{Unable: unable, Owns: in.was == owning, WasFit: o.leader.wasFit}
	in.decision = policy.Relay(in.decision, tenure, in.self, nodes)
	o.leader.relayFailed = o.leader.relayFailed && in.decision.Relayed
}

// noteLeaders clears the misses of the nodes that have led since this node's last hand-over.
func (o *Owner) noteLeaders() {
	for _, heard := range o.cfg.Group.HeardLeaders() {
		if heard.Term > o.damping.handedIn {
			o.damping.misses.Led(heard.NodeID)
		}
	}
}
