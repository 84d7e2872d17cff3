package owner

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// This file builds the history entry of a takeover: the previous owner, how long clients went
// unanswered, and why this node owns now. Unknown values are omitted, because a wrong number is
// worse than none.

// A period is one node's ownership in one term, as far as this node knows it.
type period struct {
	id   string // node ID; "" if no owner is known
	term uint64
	// last is the latest instant at which the node is known to have owned the group.
	last time.Duration
	// stoodIn marks an ended period of this node as a stand-in. The leader of the same term may have outlasted it.
	stoodIn bool
}

// periods is the loop's record of who owned the group and when.
//
// becomeOwner begins this node's own period, also after a lapse. The period then passes through three states:
//
//	coming    upAt is 0. Some address may still come up.
//	up        upAt is set, so an owner's View has Announced. The history entry waits while monitor.unsettled is set.
//	recorded  writeTakeover has built the history entry. A stand-in keeps the entry in standIn.unrecorded.
//
// recordTakeover makes both transitions. If a lapse interrupts them, recordInterrupted may make them when the node resumes.
// Otherwise closePeriod makes them.
//
// Invariants:
//   - recorded implies that upAt is set.
//   - firstTerm is 0 until this node first owns. It changes only on the way from the state standby to owning, and never exceeds term.
type periods struct {
	latest     period        // the newest period known to this node
	previous   period        // the period before this node's own
	term       uint64        // the term of this node's own period
	firstTerm  uint64        // the same, before any lapses after which it resumed
	began      time.Duration // when this node's own period began
	upAt       time.Duration // when all addresses that can come up were up; 0 until then
	recorded   bool          // the takeover has been written to the history
	stopReason string        // why this node last stopped owning

	start circumstances // when this node's own period began
	entry state.Move    // its history entry, once recorded is set
	// open is set until closePeriod. unserved means that a service was down at the takeover. unplugged is that of watchCarrier.
	open, unserved, unplugged bool
	backlog                   Backlog
}

// circumstances are the facts about a takeover that later events overwrite.
type circumstances struct {
	term       uint64
	at         time.Time
	state      *state.State
	release    group.Release
	releasedAt time.Duration
	heard      [2]group.HeardLeader
}

// later returns the newer of t and o.
func (t period) later(o period) period {
	heardAgain := (o.id == t.id || t.stoodIn) && o.last > t.last
	knowsMoreOfTerm := o.term == t.term && (t.id == "" || heardAgain)
	if o.term > t.term || knowsMoreOfTerm {
		return o
	}
	return t
}

// OwnedIn reports whether node id owned the named group in a term. The history decides if it has an
// entry for the term. Otherwise says, the node's own report, decides.
func OwnedIn(s *state.State, name, id string, term uint64, says func(nodeID string, term uint64) bool) bool {
	if id == "" || term == 0 {
		return false
	}
	for _, m := range slices.Backward(s.Moves) {
		isMoveOfGroup := m.Group == name && !m.Loss
		if !isMoveOfGroup || m.Term > term {
			continue
		}
		if m.Term < term {
			break // the history has no entry for the term yet
		}
		return m.To != "" && m.To == s.Nodes[id].Name
	}
	return says(id, term)
}

// heardOwner updates the known owner from the last leaders that this node heard from.
func heardOwner(known period, s *state.State, name string, heard [2]group.HeardLeader, says func(nodeID string, term uint64) bool) period {
	for _, l := range []group.HeardLeader{heard[1], heard[0]} {
		if OwnedIn(s, name, l.NodeID, l.Term, says) {
			known = known.later(period{id: l.NodeID, term: l.Term, last: l.At})
		}
	}
	return known
}

// A QuorumLoss is an interval during which no majority of the voters was reachable.
type QuorumLoss struct {
	At           time.Time     // wall clock time of Since
	Since, Until time.Duration // as boottime.Now
	Missing      []string      // names of the unreachable voters
	StoodIn      time.Duration // for how long this node served meanwhile, under a lease from the LAN
}

// A takeover is everything known at the moment this node has brought the addresses up.
type takeover struct {
	state *state.State
	group string
	self  string // node ID
	term  uint64
	// took is when ownership began, and arrived is when the addresses were up.
	took, arrived time.Duration
	now           time.Time // by the wall clock
	// before is the previous owner. If that is this node, stopped says why it stopped owning.
	before  period
	stopped string
	// release is the last handover that this node was informed of, at releasedAt.
	release    group.Release
	releasedAt time.Duration
	heard      [2]group.HeardLeader
	loss       QuorumLoss // the most recent one, or the zero value
	// lease is how long the previous owner's kernel may have answered after that node was last
	// heard from. A negative value means no limit.
	lease time.Duration
	// standIn is set if the lease came from the LAN tie-breaker.
	standIn bool
}

// A summary is the content of a takeover's history entry.
type summary struct {
	from, reason string
	// gap and least are the upper and lower bound of the time that clients went unanswered. Zero
	// means unknown.
	gap, least time.Duration
	kind       cause.Kind
}

// summarize explains how this node became the owner.
func (t takeover) summarize() summary {
	last, recorded := t.state.LastMove(t.group)
	a := summary{kind: cause.Failure}
	// Either source can be newer. The history may name an owner that this node never heard from,
	// and this node may know an owner that could no longer write its entry.
	newerThanHistory := !recorded || t.before.term > last.Term
	switch {
	case t.before.id != "" && newerThanHistory:
		a.from = NameOf(t.state, t.before.id)
	case recorded:
		a.from = last.To
	}
	known := t.before.id != "" && (!recorded || t.before.term >= last.Term)
	if known {
		a.gap = t.arrived - t.before.last
		a.least = a.gap
		if t.before.id != t.self {
			a.least = max(a.gap-t.lease, 0)
		}
		peerMayHaveStoodIn := t.standIn && t.before.id == t.self
		if t.lease < 0 || peerMayHaveStoodIn {
			a.least = 0
		}
	}
	// If this node already owned in this term, the handover that began the term is not the cause.
	again := known && t.before.id == t.self && t.before.term == t.term
	planned := t.release.To == t.self && t.release.Term+1 == t.term && !again
	lost := t.loss.Missing != nil && known && t.loss.Until > t.before.last
	heard := t.heard[0]
	releasedByOwner := known && t.release.From == t.before.id && t.release.Term == t.before.term
	recordedNoOwner := recorded && last.To == ""
	leaseRegained := known && t.before.id == t.self && heard.Term <= t.before.term
	anotherLedBefore := heard.NodeID != "" && heard.NodeID != t.self && heard.Term < t.term
	// A node that has restarted has only the time of the release, by another machine's clock. It does not know what VRRP routers did since.
	if released := recordedNoOwner && cause.Of(last.Reason) != cause.Other; released && !known && !speaksVRRP(t.state) {
		a.gap = max(t.now.Sub(last.At), 0)
	}
	switch {
	case t.standIn:
		a.reason = t.whyStandIn(a.from)
		return a
	case planned && releasedByOwner:
		// After an entry without an owner, the addresses were silent long before the hand-over.
		reasonHasSilence := cause.Parse(t.release.Reason).Delays[cause.Failing] > 0
		if !recordedNoOwner || reasonHasSilence {
			a.gap = t.arrived - t.releasedAt
			a.least = a.gap
		}
		a.reason, a.kind = t.release.Reason, cause.Of(t.release.Reason).Kind()
		return a
	case planned:
		a.reason = cause.Relayed.Text(NameOf(t.state, t.release.From)) + ": " + t.release.Reason
	case lost:
		// The reason is added below.
	case !recorded && t.before.id == "":
		a.reason, a.kind = cause.First.Text()+" of the cluster", cause.First.Kind()
		if t.group != state.DefaultGroup {
			a.reason = cause.First.Text() + " of the group"
		}
	case again && recordedNoOwner:
		// This node kept its lease: without one, it could not have recorded that it stopped.
		a.reason = cause.OwnsAgain.Text() + ": the group had no owner since this node stopped owning it"
		if t.stopped != "" {
			a.reason += " (" + t.stopped + ")"
		}
	case leaseRegained:
		a.reason = cause.LeaseRegained.Text() + ": no other node took over in the meantime"
		if t.stopped != "" {
			a.reason += " (" + t.stopped + ")"
		}
	case anotherLedBefore:
		who := NameOf(t.state, heard.NodeID)
		if heard.NodeID != t.before.id || heard.Term != t.before.term {
			who += ", which led without owning,"
		}
		a.reason = cause.Election.Text() + fmt.Sprintf(": %s was silent for %s", who, (t.took-heard.At).Round(time.Millisecond))
	default:
		a.reason = cause.Election.Text() + " after a restart of " + NameOf(t.state, t.self)
	}
	if lost {
		back := cause.QuorumBack.Text() + fmt.Sprintf(" after %s: %s had been unreachable", RoundTime(t.loss.Until-t.loss.Since), ListOf(t.loss.Missing))
		a.reason = strings.TrimSuffix(back+"; "+a.reason, "; ")
	}
	return a
}

func speaksVRRP(s *state.State) bool {
	return slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.VRRP != "" })
}

// whyStandIn is the reason of a takeover without the peer. from is the previous owner, or "".
func (t takeover) whyStandIn(from string) string {
	self := NameOf(t.state, t.self)
	if from == "" || from == self {
		return fmt.Sprintf("%s: %s took over without its peer", cause.StandIn.Text(), self)
	}
	return fmt.Sprintf("%s: %s stopped responding, so %s took over", cause.StandIn.Text(), from, self)
}

// unrecordedSilence returns how long ago a leader released the addresses, if the history still names it as their owner.
// The fault that ends an ownership can also keep its entry from being committed.
func unrecordedSilence(latest period, self, group string, it *iteration) time.Duration {
	last, _ := it.cluster.LastMove(group)
	ownedInThisTerm := latest.id == self && latest.term == it.standing.Term
	nextOwnerCountsIt := last.To == "" || it.decision.Relayed
	if !ownedInThisTerm || nextOwnerCountsIt {
		return 0
	}
	return it.now - latest.last
}

// withFailing adds to a reason for how long its failure had lasted, if that is notable and fits.
func withFailing(reason string, lasted time.Duration) string {
	const notable = 100 * time.Millisecond
	if lasted < notable {
		return reason
	}
	if longer := reason + "; " + cause.Failing.Clause(lasted); len(longer) <= state.MaxText {
		return longer
	}
	return reason
}

// NameOf returns the display name of a node, including a node that has been removed.
func NameOf(s *state.State, id string) string {
	if n, ok := s.Nodes[id]; ok && n.Name != "" {
		return n.Name
	}
	if n, ok := s.Removed[id]; ok && n.Name != "" {
		return n.Name
	}
	if id == "" {
		return "an unknown node"
	}
	return id
}

// ListOf joins names for use in a sentence: "a, b and c".
func ListOf(names []string) string {
	switch n := len(names); n {
	case 0:
		return "nobody"
	case 1:
		return names[0]
	default:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
}

// RoundTime rounds a duration for display.
func RoundTime(d time.Duration) time.Duration {
	switch {
	case d >= 10*time.Second:
		return d.Round(time.Second)
	case d >= time.Second:
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}
