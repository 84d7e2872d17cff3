package lan

import "time"

const (
	// tickShare is the number of iterations per heartbeat timeout while an answer is awaited.
	tickShare = 20
	// probeShare is the number of probes per timeout while nobody answers for the addresses.
	probeShare = 10
	// conflictEvery is how often an owner without its peer looks for a second owner, and how often
	// it may announce because of one.
	conflictEvery = time.Second
	// contestFor is how long an owner announces after the peer has become audible on the LAN. The
	// peer may have owned on its side of a split.
	contestFor = 3 * conflictEvery
)

// reach tracks whether the gateway answers. Instants are 0 for never.
type reach struct {
	// pending is when the oldest unanswered question was sent. ARP cannot tell which question an
	// answer belongs to, so that one gets the credit.
	pending time.Duration
	// asked is when the last question was sent, and answered when the last answered one was.
	asked, answered time.Duration
}

// step records an answer, if one has arrived, and reports whether to ask now.
func (r reach) step(now, pace, promise time.Duration, answer bool) (next reach, ask bool) {
	if answer && r.pending != 0 {
		r.answered, r.pending = r.pending, 0
	}
	retry := promise / tickShare
	if r.pending != 0 && now-r.pending > promise {
		retry = pace // the gateway is gone, and no lease is left to save
	}
	if r.pending == 0 && r.answered != 0 && now-r.answered < pace || r.pending != 0 && now-r.asked < retry {
		return r, false
	}
	if r.asked = now; r.pending == 0 {
		r.pending = now
	}
	return r, true
}

// A sight is what one iteration knows about one group.
type sight struct {
	now, promise, pace time.Duration
	// answered is reach.answered.
	answered time.Duration
	// lower is set on the node with the lower ID, which wins a tie.
	lower bool
	// leased means that a lease of any kind runs, and alone that the peer does not back it.
	leased, alone bool
	// owning means that this node serves the addresses. fit means that it could, and may try.
	owning, fit bool
	// claimed means that another machine has answered for an address since the last iteration, and
	// probed that one has probed for it.
	claimed, probed bool
}

// actions are what one iteration does for one group.
type actions struct{ probe, keep, take, yield, announce bool }

// A contest is this node's attempt to own one group without its peer. Instants are 0 for never.
type contest struct {
	// since is the start of the time in which nobody has answered for the addresses.
	since time.Duration
	// began is when this node started to probe. refuted is set from an answer until the next probe.
	began   time.Duration
	refuted bool
	probeAt time.Duration // when the next probe is due
	// rivalAt is when the peer was last heard on the LAN. Announcements go on until announceUntil.
	rivalAt, announceUntil, announceAt time.Duration
	// pauseUntil is the end of the peer's turn, after an attempt of this node that served nothing.
	pauseUntil time.Duration
}

func (c contest) step(s sight) (contest, actions) {
	switch {
	case s.leased && s.owning:
		return c.keep(s)
	case !s.leased && s.fit && s.now >= c.pauseUntil:
		return c.take(s)
	}
	return contest{pauseUntil: c.pauseUntil}, actions{}
}

// pauseEnd returns when a node may probe again after a failed attempt. The probes of the lower ID
// would otherwise keep its peer from taking over for ever.
func pauseEnd(s sight) time.Duration { return s.now + s.promise*3/2 }

// keep is the step of an owner. Only the higher ID yields, so only that node probes.
func (c contest) keep(s sight) (contest, actions) {
	a := actions{keep: true}
	c.since = 0
	switch {
	case !s.alone:
	case !s.lower && s.claimed:
		return contest{}, actions{yield: true}
	case !s.lower && s.now >= c.probeAt:
		a.probe, c.probeAt = true, s.now+conflictEvery
	case s.lower && (s.claimed || s.probed):
		if c.rivalAt == 0 || s.now-c.rivalAt > contestFor {
			c.announceUntil = s.now + contestFor
		}
		c.rivalAt = s.now
	}
	if s.now < c.announceUntil && s.now >= c.announceAt {
		a.announce, c.announceAt = true, s.now+conflictEvery
	}
	return c, a
}

// take is the step of a node without a lease. Silence counts only while the gateway answers: a node
// that is cut off, or was frozen, hears no owner either. It counts from the first unanswered probe,
// because the owner may have renewed its lease until then.
func (c contest) take(s sight) (contest, actions) {
	if c.since == 0 {
		c = contest{since: s.now, began: s.now}
	}
	deaf := s.answered == 0 || s.now-s.answered > 2*s.pace
	if c.refuted = c.refuted || s.claimed; deaf || c.refuted || s.probed && !s.lower {
		c.since = s.now
	}
	if s.claimed && s.now-c.began > s.promise {
		c.probeAt = s.now + s.pace // the owner has renewed its lease, so there is no hurry
	}
	a := actions{take: s.now-c.since >= s.promise}
	// The probes of a node that only sends would keep its peer from taking over.
	if !deaf && s.now >= c.probeAt {
		a.probe, c.probeAt, c.refuted = true, s.now+s.promise/probeShare, false
	}
	return c, a
}
