package lan

import "time"

// This file has the rule Take of ../DESIGN.md. It is pure.

// peerIsFree reports whether the peer advertises that it has no lease.
func (in input) peerIsFree() bool { return in.peer.state == idle || in.peer.state == ready }

// defers reports whether the peer goes first, when neither node has a lease that the other knows of.
func (in input) defers() bool {
	var (
		betterStandby = in.peer.state == ready && in.credible && in.outranked()
		markedReply   = in.peer.state == unknown && in.contested
		losesTie      = in.peer.state == unknown && in.probed && !in.lower
	)
	return betterStandby || markedReply || losesTie
}

// listen notes an advertisement that keeps this node from taking over.
func (c contest) listen(in input) contest {
	winsRace := c.probes > 1 && !in.outranked() && in.mutual
	peerHolds := in.peer.state == serving || in.peer.state == taking && !winsRace
	if peerHolds && in.tolerates() && in.heardAt > c.heldAt {
		c.heldAt = in.heardAt
		c.probes, c.refuted = 0, false
	}
	return c
}

// A series is the schedule of the probes before a takeover.
type series struct {
	// need probes must go unanswered, each for gap.
	need int
	gap  time.Duration
	// start is the earliest time of the first probe, next that of the next one, and end that of the takeover.
	start, next, end time.Duration
}

// plan lets a series end one timeout after the peer can last have renewed a lease, and not before this node's promise.
func (c contest) plan(in input) series {
	var (
		released      = in.peerIsFree() && c.heldAt != 0
		mayBeElecting = in.peerIsFree() && c.heldAt == 0
		slowPath      = c.refuted || !in.advertises
		ownerAnswered = c.refuted && (c.probes == 0 || in.claimed)
	)
	p := series{need: quickProbes, gap: in.promise / quickShare, end: max(in.silent, in.reconnected, c.heldAt) + in.promise}
	switch {
	case released:
		p.end = 0
	case mayBeElecting:
		p.end = max(p.end, in.silent+in.promise*3/2)
	case slowPath:
		p.need, p.gap = slowProbes, in.promise/slowProbes
	}
	p.next = c.probedAt + p.gap
	if ownerAnswered {
		p.next = c.probedAt + in.promise // the owner is alive, so there is no hurry
		if lapse := p.end - quickProbes*in.promise/quickShare; c.probedAt < lapse {
			p.next = lapse // unless its last known lease gave the answer
		}
	}
	p.end = max(p.end, in.now+in.bound)
	p.start = p.end - time.Duration(p.need)*p.gap
	return p
}

// discount forgets the probes that prove nothing.
func (c contest) discount(in input, p series) contest {
	if mayHaveMissedAnswer := !in.claimed && c.probes > 0 && in.now > p.next+in.promise/2; mayHaveMissedAnswer {
		c.probes = 0
		c.refuted = c.refuted && in.evidence
	}
	var (
		opposed  = in.claimed || in.defers()
		tooEarly = in.now < p.start
		// Beside an owner that answers, evidence is sought only after the first unanswered probe.
		awaitsEvidence = c.refuted && c.probes == 1
		mayBeCutOff    = !in.evidence && !awaitsEvidence
	)
	if opposed || tooEarly || mayBeCutOff {
		c.probes = 0
	}
	return c
}

// take is the step of a fit node without a lease.
func (c contest) take(in input) (contest, actions) {
	c.refuted = in.claimed || c.refuted && !in.peerIsFree()
	p := c.plan(in)
	c = c.discount(in, p)
	var (
		probeAt      = max(p.start, p.next)
		overdueAt    = c.heldAt + in.pace*3/2
		ownerAnswers = c.refuted && c.probes == 0
	)
	a := actions{state: ready, due: probeAt, urgent: in.now > overdueAt && !ownerAnswers}
	switch ownerAdvertises := c.heldAt != 0 && !a.urgent && !c.refuted; {
	case in.bound > 0 && in.peerIsFree():
		a.due = min(a.due, in.now+in.tick()) // the peer may release this node from its promise
	case ownerAdvertises:
		a.due = min(a.due, overdueAt+in.tick())
	}
	switch {
	case in.defers(), in.now < probeAt:
	case !in.evidence && !ownerAnswers:
	// The probes of a node that only sends would keep its peer from taking over.
	case c.probes < p.need:
		a.probe, a.due = true, in.now+p.gap
		a.confirms = p.need == quickProbes && c.probes > 0
		c.probes++
		c.probedAt = in.now
	case in.now >= p.end:
		a.take = true
	default:
		a.due = p.end
	}
	// An owner that answers the first probe need not hear of this attempt.
	if c.probes > 1 {
		a.state = taking
	}
	return c, a
}

// took returns the contest of a node that has just taken a lease, and so announces the addresses.
func took(in input) contest {
	return contest{tookAt: in.now, probedAt: in.now, leaseState: leaseState{announcedAt: in.now}}
}
