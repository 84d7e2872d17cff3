package policy

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

// Times of the decision that are not configured by anybody.
const (
	// idleCheck is the time between two steps when nothing is pending.
	idleCheck = time.Second
	// freshCheck is the time to the next step while newer reports are awaited.
	freshCheck = 50 * time.Millisecond
	// returnCheck is that time while a leader that does not serve everything waits for a silent node.
	// The node may return with an unchanged report, which wakes nobody.
	returnCheck = 200 * time.Millisecond
	// ReadyGrace is how long a leader that owns nothing yet waits for its own
	// checks before it hands over to a node that is ready. When all nodes start
	// at once it prevents two moves in the first moments.
	ReadyGrace = 300 * time.Millisecond
)

// State is what [Step] remembers between two calls. The zero value is that of a
// node that has just become leader. It must be zeroed whenever leadership is
// gained; a change of the owner argument does the same.
type State struct {
	owner string
	// since is when this node's leadership was first seen, and elected when it began.
	since, elected time.Duration
	// better holds, for each node that is now better than the owner, since when
	// it has been so without a break.
	better map[string]time.Duration
}

// Elected is the State of a node that has led since a time on the clock of [Step]. Reports that
// came between then and its first step count, which they do not for the zero State.
func Elected(at time.Duration) State { return State{elected: at} }

// A Decision says what the leader shall do now.
type Decision struct {
	// Transfer: hand the group over to the node with the ID To.
	Transfer bool
	To       string
	// Relayed: that node is a witness, which is to pass the group on.
	Relayed bool
	// Release: this node must give up its addresses, or not take them, even if
	// no node takes them over.
	Release bool
	// Cause is why the leader gives the group up, and zero if it does not.
	Cause cause.Cause
	// LastWorked is when the signal whose failure is that cause was last seen to pass, or zero.
	LastWorked time.Time
	// Reason explains the decision to an operator, also that to stay. It is
	// never empty. That of a Transfer begins with the text of its Cause.
	Reason string
	// NextCheck is the time after which Step must be called again, though no
	// input has changed. Always positive.
	NextCheck time.Duration
	// Postponed: the rules ask for a hand-over, but [Patience] holds it back.
	Postponed bool
	// Loop describes moves that repeat without helping, or is "".
	Loop string

	motive motive // of a Transfer
}

// Step decides for the leader with the ID owner. owning says whether it owns the
// addresses at this moment; now is any monotonic time. It is called after every
// change of an input and when NextCheck has passed. s is not changed.
//
// The rules, in order:
//
//  1. A leader that is barred (fault, drained, witness) hands over at once to the
//     best eligible node; if there is none, the addresses are released. Priorities,
//     nopreempt and preempt_delay do not matter. A witness hands over to no unplugged node.
//  2. A leader whose checks have not all given a first result stays if it owns
//     (they run anew after a reload; each ends within its timeout). If it does not
//     own, nobody may own yet, and after [ReadyGrace] it hands over to the best
//     eligible node.
//  3. A leader that has not all addresses up hands over at once to the best eligible
//     node that, by what is known, can put up more. If all fail alike it stays. No
//     node takes over that can put up fewer. Priorities, nopreempt and preempt_delay
//     decide among those that can put up as many ([Takeovers] is the damping). Among those,
//     tracked services count likewise: the leader hands over at once to a node with fewer
//     of them down. A node takes nothing by priority from an owner while one of its own
//     is down or has just started.
//  4. A node with a strictly higher effective priority takes over from a working owner
//     when its hooks have ended, and it has since been better for its master-down interval
//     and its preempt_delay. An application can synchronise in that time, as under
//     keepalived. The node waits longer if it has failed as the owner twice in a row. If the
//     best one still waits, the next best that need not wait takes over. No node waits for
//     an owner whose weighted checks fail more than its own.
//  5. A node with nopreempt does not take over from a healthy owner. An owner
//     with a failing weighted check is not healthy: then nopreempt and
//     preempt_delay of the better node do not hold it back. (keepalived holds it
//     back. nopreempt is an endless preempt_delay, so one must not protect a
//     failing owner longer than the other.) Neither does if nobody owns: they
//     are about taking from an owner. Where an operator moved the group to its owner
//     it is as if all others had nopreempt.
//  6. A node that clients may not reach yet (Settling) takes nothing from an owner
//     that may own, nor from a leader that clients reach, whatever checks and
//     priorities say, and is the last to be chosen when somebody has to. The caller
//     bounds that time.
//  7. Otherwise nothing moves. Equal is not better.
//
// A node can only be handed to if it is [Eligible], and if its report was made
// after this node became leader. The second condition prevents ping-pong: A's
// check fails and A hands over to B within milliseconds, before B has heard of
// the failure. B, now leader, still has A's old and better report and would hand
// back. [Patience] and [Misses] damp the moves that repeat on good information.
// A witness, under which
// nobody owns, waits only for the report of a node that has handed over to it.
func Step(s State, now time.Duration, owner string, owning bool, nodes []Node) (State, Decision) {
	if s.owner != owner || owner == "" {
		elected := now
		if s.owner == "" && s.elected > 0 {
			elected = s.elected
		}
		s = State{owner: owner, since: now, elected: elected}
	}
	s.better = maps.Clone(s.better)

	witness := slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == owner && n.Witness })
	var self Node
	found, awaiting := false, false
	candidates := make([]Node, 0, len(nodes))
	for _, n := range nodes {
		if n.ID == owner {
			self, found = n, true
			continue
		}
		n.Self = false
		if n.ReportAge > now-s.elected && (!witness || n.HandedOver) {
			if ok, _ := Eligible(n); ok {
				awaiting = true
			}
			continue
		}
		candidates = append(candidates, n)
	}
	if !found {
		s.better = nil
		return s, Decision{Reason: "the leader is not a member", NextCheck: idleCheck}
	}
	self.Self = true
	candidates = ranked(candidates, owner)

	var d Decision
	var ahead shortfall // of the best candidate, if clients can reach it
	if len(candidates) > 0 && (candidates[0].Settling == "" || !owning) {
		ahead = candidates[0].shortOf(self)
	}
	switch {
	case witness:
		s.better, d = nil, leaveAsWitness(self, candidates, nodes)
		d.Release = !d.Transfer
	case self.barred() != "":
		s.better, d = nil, leave(whyBarred(self), candidates)
		d.Release = !d.Transfer
	case !self.Ready:
		s.better, d = nil, notReady(self, now-s.since, owning, candidates, nodes)
	case ahead.addresses < 0:
		s.better, d = nil, leave(ground{shortCause(owning), self.whyShort(owning)}, candidates)
	case ahead.order() < 0:
		s.better, d = nil, leave(ground{self.downCause(), self.whyDown()}, candidates)
		d.motive = ranksLower
	default:
		d = compare(&s, now, self, owning, candidates)
	}
	d.LastWorked = self.LastWorked.behind(d)
	if awaiting && !d.Transfer {
		d.NextCheck = min(d.NextCheck, freshCheck)
	}
	if !d.Transfer && !witness && fitnessOf([]Node{self}) != servesAll && slices.ContainsFunc(nodes, func(n Node) bool { return n.ID != owner && n.mayReturn() }) {
		d.NextCheck = min(d.NextCheck, returnCheck)
	}
	return s, d
}

// leave hands over to the best candidate, if there is one.
func leave(g ground, candidates []Node) Decision {
	if len(candidates) == 0 {
		return Decision{Cause: g.cause, Reason: g.text + "; no other node is eligible", NextCheck: idleCheck}
	}
	best := candidates[0]
	why := fmt.Sprintf("%s; the best eligible node is %s with priority %d", g.text, best.name(), best.Priority)
	if best.Coverage.Missing > 0 {
		why += ", which " + best.Coverage.can()
	}
	return Decision{
		Transfer:  true,
		To:        best.ID,
		Cause:     g.cause,
		Reason:    why,
		NextCheck: idleCheck,
	}
}

// notReady decides for a leader that has led for the given time and whose own
// checks have not all given a result. all are the members.
func notReady(self Node, led time.Duration, owning bool, candidates, all []Node) Decision {
	why := self.whyNotReady()
	for _, n := range all {
		if n.ID != self.ID && n.barred() == "" && n.Voter && n.Connected && !n.Ready {
			why += "; " + n.whyNotReady()
		}
	}
	if owning {
		return Decision{Reason: why, NextCheck: idleCheck}
	}
	if led < ReadyGrace {
		return Decision{Release: true, Cause: cause.NotReady, Reason: why, NextCheck: ReadyGrace - led}
	}
	d := leave(ground{cause.NotReady, why}, candidates)
	d.Release = !d.Transfer
	return d
}
