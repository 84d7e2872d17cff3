package lan

import "time"

// This file has the rules Take, The slow path and Rank of ../DESIGN.md. It is pure.

// peerIsFree reports whether the peer advertises that it has no lease.
func (s sight) peerIsFree() bool { return s.peer.stance == idle || s.peer.stance == ready }

// defers reports whether the peer goes first, when neither node has a lease that the other knows of.
func (s sight) defers() bool {
	var (
		betterStandby = s.peer.stance == ready && s.credible && s.outranked()
		markedReply   = s.peer.stance == unknown && s.contested
		losesTie      = s.peer.stance == unknown && s.probed && !s.lower
	)
	return betterStandby || markedReply || losesTie
}

// listen notes an advertisement that keeps this node from taking over.
func (c contest) listen(s sight) contest {
	winsRace := c.probes > 1 && !s.outranked() && s.mutual
	peerHolds := s.peer.stance == serving || s.peer.stance == taking && !winsRace
	if peerHolds && s.tolerates() && s.heardAt > c.heldAt {
		c.heldAt = s.heardAt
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
func (c contest) plan(s sight) series {
	var (
		released      = s.peerIsFree() && c.heldAt != 0
		mayBeElecting = s.peerIsFree() && c.heldAt == 0
		slowPath      = c.refuted || !s.advertises
		ownerAnswered = c.refuted && (c.probes == 0 || s.claimed)
	)
	p := series{need: quickProbes, gap: s.promise / quickShare, end: max(s.silent, s.reconnected, c.heldAt) + s.promise}
	switch {
	case released:
		p.end = 0
	case mayBeElecting:
		p.end = max(p.end, s.silent+s.promise*3/2)
	case slowPath:
		p.need, p.gap = slowProbes, s.promise/slowProbes
	}
	p.next = c.probedAt + p.gap
	if ownerAnswered {
		p.next = c.probedAt + s.promise // the owner is alive, so there is no hurry
		if lapse := p.end - quickProbes*s.promise/quickShare; c.probedAt < lapse {
			p.next = lapse // unless its last known lease gave the answer
		}
	}
	p.end = max(p.end, s.now+s.bound)
	p.start = p.end - time.Duration(p.need)*p.gap
	return p
}

// discount forgets the probes that prove nothing.
func (c contest) discount(s sight, p series) contest {
	if mayHaveMissedAnswer := !s.claimed && c.probes > 0 && s.now > p.next+s.promise/2; mayHaveMissedAnswer {
		c.probes = 0
		c.refuted = c.refuted && s.evidence
	}
	var (
		opposed  = s.claimed || s.defers()
		tooEarly = s.now < p.start
		// Beside an owner that answers, evidence is sought only after the first unanswered probe.
		awaitsEvidence = c.refuted && c.probes == 1
		mayBeCutOff    = !s.evidence && !awaitsEvidence
	)
	if opposed || tooEarly || mayBeCutOff {
		c.probes = 0
	}
	return c
}

// take is the step of a fit node without a lease.
func (c contest) take(s sight) (contest, actions) {
	c.refuted = s.claimed || c.refuted && !s.peerIsFree()
	p := c.plan(s)
	c = c.discount(s, p)
	var (
		probeAt      = max(p.start, p.next)
		overdueAt    = c.heldAt + s.pace*3/2
		ownerAnswers = c.refuted && c.probes == 0
	)
	a := actions{stance: ready, due: probeAt, urgent: s.now > overdueAt && !ownerAnswers}
	switch ownerAdvertises := c.heldAt != 0 && !a.urgent && !c.refuted; {
	case s.bound > 0 && s.peerIsFree():
		a.due = min(a.due, s.now+s.tick()) // the peer may release this node from its promise
	case ownerAdvertises:
		a.due = min(a.due, overdueAt+s.tick())
	}
	switch {
	case s.defers(), s.now < probeAt:
	case !s.evidence && !ownerAnswers:
	// The probes of a node that only sends would keep its peer from taking over.
	case c.probes < p.need:
		a.probe, a.due = true, s.now+p.gap
		a.confirms = p.need == quickProbes && c.probes > 0
		c.probes++
		c.probedAt = s.now
	case s.now >= p.end:
		a.take = true
	default:
		a.due = p.end
	}
	// An owner that answers the first probe need not hear of this attempt.
	if c.probes > 1 {
		a.stance = taking
	}
	return c, a
}

// took returns the contest of a node that has just taken a lease, and so announces the addresses.
func took(s sight) contest {
	return contest{tookAt: s.now, probedAt: s.now, tenure: tenure{announcedAt: s.now}}
}
