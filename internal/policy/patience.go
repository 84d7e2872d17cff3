package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

const (
	// afterHooks is how long a service may take to return after the hooks that restarted it.
	afterHooks = time.Second
	// afterReturn is how long the owner's check URL gets to pass again after another node has returned. It covers a
	// request that times out, the pause, and two requests that pass.
	afterReturn = 3 * time.Second
	// servedAfter is how long a new owner must work for the move to have helped.
	servedAfter = time.Second
	// maxGrace limits how long a new owner keeps the group for its hooks and checks.
	maxGrace = 10 * time.Second
	// probation is the time after a takeover, its hooks and a cycle of the checks, in which a
	// failure may be a result of the takeover.
	probation = 5 * time.Second
	// firstLoopPause allows a loop at most four moves in its first 20 s. Each further move doubles
	// the pause, up to maxLoopPause.
	firstLoopPause = 10 * time.Second
	maxLoopPause   = 10 * time.Minute
	// loopAfter is how often two nodes must have given the group up before their moves count as a loop.
	loopAfter = 3
	// forgetAfter is how long a node remembers a move that did not help.
	forgetAfter = 3 * maxLoopPause
)

// A motive is why [Step] hands over.
type motive int

const (
	unavoidable motive = iota // the leader may not own, or cannot add an address
	ranksLower                // its service or its weighted check fails
	preempted                 // it works, and another node has a higher priority
)

// Patience holds back the hand-overs of one node in one group that would not help. Unlike [State], it
// outlasts a term. It never holds back a leader that may not own, and has no part in elections, so a
// dead or faulty owner is replaced at once. The zero value remembers nothing.
type Patience struct {
	tookAt time.Duration
	// failing names the owner's unexpected failures, and failingSince is when that last changed.
	failing      string
	failingSince time.Duration
	// gaveUp counts how often in a row the node gave the group up for the failure gaveUpFor.
	gaveUp    int
	gaveUpFor string
	gaveUpAt  time.Duration
	// inVain counts the last of those, since the node last served between a takeover and that failure.
	inVain int
	// absent has, by node ID, when a node was last absent while the owner's check URL failed.
	absent map[string]time.Duration
	// recheckEnds is the end of the wait after the first return during that failure, or 0.
	recheckEnds time.Duration
}

// Took notes that this node has become the owner.
func (p *Patience) Took(now time.Duration, self Node) {
	p.tookAt, p.failing, p.failingSince = now, self.Failures.unexpected(), now
	p.gaveUp = p.GaveUp(now)
}

// Left notes that this node, as the owner, has carried out a decision to hand over.
func (p *Patience) Left(now time.Duration, self Node, d Decision) {
	if d.motive == preempted || self.Drained || p.failing == "" {
		p.gaveUp = 0
		return
	}
	switch {
	case !p.relapsed(self):
		p.gaveUp, p.inVain = 0, 1
	case p.served(self):
		p.inVain = 0
	default:
		p.inVain++
	}
	p.gaveUp++
	p.gaveUpFor, p.gaveUpAt = p.failing, now
}

// GaveUp returns this node's Node.GaveUp.
func (p *Patience) GaveUp(now time.Duration) int {
	if now-p.gaveUpAt > forgetAfter {
		return 0
	}
	return p.gaveUp
}

// Review takes each decision of [Step] for an owner, and returns the one to act on:
//
//  1. A new owner keeps the group while its hooks run, and until its checks have run again. A hook may
//     restart the service, and a check may need the address.
//  2. If the owner fails again as it did the last time, before it has served, and the target has failed
//     as the owner too, the move waits for a pause that doubles each time. Any other failure is left at once.
//  3. If the owner's check URL failed while the target was absent, it runs again first. Its backend may be on that machine.
//     That happens once for each failure, so a link that flaps cannot hold the move back for ever.
func (p *Patience) Review(now time.Duration, d Decision, self Node, nodes []Node) Decision {
	if failing := self.Failures.unexpected(); failing != p.failing {
		p.failing, p.failingSince = failing, now
	}
	if p.failing == "" && now > p.probationEnds(self) {
		p.gaveUp = 0
	}
	if p.gaveUp >= loopAfter && d.Loop == "" {
		d.Loop = p.describeLoop(self)
	}
	p.noteAbsent(now, self, nodes)
	if !d.Transfer || d.motive == unavoidable {
		return d
	}
	if until := p.graceEnds(now, self, d); now < until {
		return d.postponed(until-now, self.name()+" has only just taken over, and waits for its hooks and checks")
	}
	target := nodes[slices.IndexFunc(nodes, func(n Node) bool { return n.ID == d.To })]
	if at, was := p.absent[target.ID]; was && d.Cause == cause.CheckFails {
		p.recheckEnds = cmp.Or(p.recheckEnds, at+afterReturn)
		if now < p.recheckEnds {
			return d.postponed(p.recheckEnds-now, target.name()+" has only just returned, so the check runs again")
		}
	}
	failsByTakeover := p.relapsed(self) && !p.served(self) && self.mayFailByTakeover()
	bothFail := d.motive == ranksLower && failsByTakeover && target.GaveUp > 0
	// The target's count includes the moves after which it served. The nodes take turns, so it is at most one ahead.
	pause := doubled(firstLoopPause, p.inVain+min(target.GaveUp, p.inVain+1)-loopAfter)
	if until := p.failingSince + pause; bothFail && now < until {
		d.Loop = fmt.Sprintf("%s, and %s failed as the owner too; the next move waits %s", p.describeLoop(self), target.name(), inSeconds(pause))
		return d.postponed(until-now, "the last moves did not help")
	}
	return d
}

func (p *Patience) noteAbsent(now time.Duration, self Node, nodes []Node) {
	if len(self.Failures.Names(URL)) == 0 {
		p.absent, p.recheckEnds = nil, 0
		return
	}
	if p.absent == nil {
		p.absent = make(map[string]time.Duration)
	}
	maps.DeleteFunc(p.absent, func(_ string, at time.Duration) bool { return now >= at+afterReturn })
	for _, n := range nodes {
		if n.ID != self.ID && (!n.Connected || !n.Ready) {
			p.absent[n.ID] = now
		}
	}
}

// mayFailByTakeover reports whether the takeover can have caused the owner's failure. Only a hook can stop
// a service. Without one, each move away from a dead service serves the clients again.
func (n Node) mayFailByTakeover() bool { return n.HasMasterHook || len(n.Failures.Names(Service)) == 0 }

// graceEnds returns the time until which a new owner keeps the group.
func (p *Patience) graceEnds(now time.Duration, self Node, d Decision) time.Duration {
	var recheck time.Duration
	if d.motive == ranksLower && self.Degraded {
		recheck = self.CheckCycle
	}
	limit := max(p.failingSince, self.Hooks.Waited) + maxGrace
	switch {
	case self.Hooks.Waiting: // hook_wait limits that
		return now + maxGrace
	case self.Hooks.Running:
		return limit
	case self.Hooks.Ended >= p.tookAt:
		return min(limit, self.Hooks.Ended+afterHooks+recheck)
	case p.failingSince == p.tookAt: // the result is older than the takeover
		return min(limit, p.tookAt+recheck)
	}
	return 0
}

func (p *Patience) probationEnds(self Node) time.Duration {
	return max(p.tookAt, self.Hooks.Ended) + self.CheckCycle + probation
}

// relapsed reports whether the failure for which the node last gave up has returned with the group.
func (p *Patience) relapsed(self Node) bool {
	return p.gaveUp > 0 && p.failing == p.gaveUpFor && p.failingSince <= p.probationEnds(self)
}

// served reports whether the owner was known to work for a time after its takeover and its hooks. The move to it
// has then helped the clients.
func (p *Patience) served(self Node) bool {
	var unnoticed time.Duration
	for _, f := range self.Failures {
		if unnoticed = max(unnoticed, f.Unnoticed); f.Source == Script {
			unnoticed = max(unnoticed, self.CheckCycle)
		}
	}
	return p.failingSince-unnoticed >= max(p.tookAt, self.Hooks.Ended)+servedAfter
}

func (p *Patience) describeLoop(self Node) string {
	return fmt.Sprintf("%s fails on %s soon after each takeover", p.gaveUpFor, self.name())
}

// postponed turns a decision to hand over into one to stay for a time.
func (d Decision) postponed(by time.Duration, why string) Decision {
	return Decision{Postponed: true, Reason: d.Reason + ", but " + why, Loop: d.Loop, NextCheck: min(by, idleCheck)}
}

// doubled returns a pause that was doubled n times, up to maxLoopPause. It is 0 for a negative n.
func doubled(first time.Duration, n int) time.Duration {
	if n < 0 {
		return 0
	}
	return min(first<<min(n, 16), maxLoopPause)
}
