package policy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

// compare decides by priority for a leader that is able to own. candidates are the nodes that can be
// handed to, the best first.
func compare(s *State, now time.Duration, self Node, owning bool, candidates []Node) Decision {
	better := make(map[string]time.Duration)
	d := Decision{NextCheck: idleCheck}
	waiting, unable := "", ""
	for _, n := range candidates { // those that clients reach, of these those that can put up most, come first
		if n.Priority <= self.Priority {
			continue
		}
		short := n.shortOf(self)
		if short.addresses > 0 {
			unable = cmp.Or(unable, "; "+n.name()+" "+n.Coverage.can())
			continue
		}
		// A move from one dead service to another would only cut what still works.
		if pointless := owning && len(n.Failures.Down()) > 0; short.services > 0 || pointless {
			unable = cmp.Or(unable, "; "+n.whyDown())
			continue
		}
		since, known := s.better[n.ID]
		if !known {
			since = now
		}
		if !n.Hooks.Running && !n.preparesBeside(self) { // the wait begins after the hooks, which may start a synchronisation
			better[n.ID] = since
		}
		if d.Transfer {
			continue
		}
		what := cause.Priority.Text(n.name(), fmt.Sprint(n.Priority)) + fmt.Sprintf(" than %d of %s", self.Priority, self.name())
		if self.Lowered != "" {
			what += " (" + self.Lowered + ")"
		}
		held := holdOn(n, self, owning, now-since)
		if held.why == "" {
			d = Decision{Transfer: true, To: n.ID, Cause: cause.Priority, Reason: what, NextCheck: idleCheck, motive: preempted}
			if self.failsMoreThan(n) {
				d.motive = ranksLower
			}
			continue
		}
		waiting, d.Loop = cmp.Or(waiting, what+", but "+held.why), cmp.Or(d.Loop, held.loop)
		if held.left > 0 {
			d.NextCheck = min(d.NextCheck, held.left)
		}
	}
	s.better = better
	switch {
	case d.Transfer:
	case waiting != "":
		d.Reason = waiting
	case self.Coverage.Missing > 0:
		d.Reason = self.whyShort(owning) + "; no eligible node can add more"
	case len(self.Failures.Down()) > 0:
		d.Reason = self.whyDown() + "; no eligible node has it up"
	default:
		d.Reason = fmt.Sprintf("no eligible node is better than %s with priority %d%s", self.name(), self.Priority, unable)
	}
	return d
}

// A hold keeps a node with a higher priority from taking over. The zero value is none.
type hold struct {
	why  string
	left time.Duration // if it ends by itself
	loop string        // for Decision.Loop
	// byHook means that it lasts as long as Hooks.Preparing.
	byHook bool
}

// holdOn returns what holds back n, which has been better than the leader for a time.
func holdOn(n, leader Node, owning bool, betterFor time.Duration) hold {
	healthy := !leader.Degraded
	switch {
	case n.Settling != "" && (owning || leader.Settling == ""):
		return hold{why: n.Settling}
	case n.JustStarted != "" && (owning || leader.JustStarted == ""):
		return hold{why: "its " + n.JustStarted + " has only just started"}
	case n.Lacks != "" && leader.Lacks == "" && healthy:
		return hold{why: "its file lacks " + n.Lacks}
	case !owning || leader.failsMoreThan(n):
		return hold{}
	case n.Held && healthy:
		return hold{why: fmt.Sprintf("an operator moved the addresses to %s: they stay until a check fails or the next move", leader.name())}
	case n.NoPreempt && healthy:
		return hold{why: "is configured with nopreempt"}
	case n.preparesBeside(leader):
		return hold{why: "its " + n.Hooks.Preparing + " is still running", byHook: true}
	case n.Hooks.Running, n.Hooks.Retrying:
		return hold{why: "its hooks are still running"}
	}
	h, reason := hold{left: n.MasterDown - betterFor}, "as a backup"
	if healthy && n.PreemptDelay > 0 {
		h.left += n.PreemptDelay
		reason = "(preempt_delay " + inSeconds(n.PreemptDelay) + ")"
	}
	if pause := n.loopPause(); pause > 0 {
		h.left += pause
		h.loop = fmt.Sprintf("%s failed as the owner %d times in a row; its next takeover waits %s", n.name(), n.GaveUp, inSeconds(pause))
	}
	if h.left <= 0 {
		return hold{}
	}
	h.why = fmt.Sprintf("must wait %s more %s", inSeconds(h.left.Round(time.Millisecond)), reason)
	return h
}

// preparesBeside reports whether a long command of n delays its takeover. It delays only a move by preference,
// not one away from a failure that n does not have.
func (n Node) preparesBeside(owner Node) bool {
	onlyOnOwner := func(f Failure) bool { return !slices.Contains(n.Failures.Names(f.Source), f.Name) }
	return n.Hooks.Preparing != "" && !slices.ContainsFunc(owner.Failures, onlyOnOwner)
}

// AwaitingHooks returns the nodes that would take over from the owner, an ID, but for their Hooks.Preparing.
func AwaitingHooks(nodes []Node, owner string) []Node {
	at := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == owner })
	if at < 0 {
		return nil
	}
	return slices.DeleteFunc(ranked(nodes, owner), func(n Node) bool {
		return n.Priority <= nodes[at].Priority || !holdOn(n, nodes[at], true, 0).byHook
	})
}

// loopPause is the further wait of a node that keeps failing as the owner. Each round of such a loop is two moves,
// so its pause is twice as long.
func (n Node) loopPause() time.Duration { return doubled(2*firstLoopPause, n.GaveUp-2) }

// PausesPreemption reports whether the node would wait longer than keepalived before it preempts.
func (n Node) PausesPreemption() bool { return n.loopPause() > 0 }
