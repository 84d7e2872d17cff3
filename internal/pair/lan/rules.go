package lan

import (
	"cmp"
	"time"
)

const (
	// A takeover needs this many unanswered probes: the last few of the timeout if the peer's
	// advertisements are known to arrive, and otherwise probes throughout a timeout.
	quickProbes, slowProbes = 3, 4
	// quickShare is the timeout divided by the time between quick probes. All of them fit between
	// the end of the owner's lease and the end of the timeout.
	quickShare = 33
	// conflictEvery is how often an owner that hears no advertisements looks for a second owner, and
	// how often an owner may announce because of one.
	conflictEvery = time.Second
	// insistsAfter is how long a second owner must answer before the lower ID yields. A stand-in with the
	// higher ID has yielded by then.
	insistsAfter = conflictEvery * 3 / 2
)

// An input is what one iteration knows about one group. Instants are 0 for never.
type input struct {
	timing
	now time.Duration
	// lower is set on the node with the lower ID, which wins a tie.
	lower bool
	// leased means that a lease of any kind runs, and alone that the peer does not back it.
	leased, alone bool
	// answers means that this node serves the group, able that it could, and fit that it
	// may try now. preempts means that it has no nopreempt.
	answers, able, fit, preempts bool
	// eligible means that neither a check nor a drain keeps this node from owning.
	eligible bool
	// barred means that this node must give the group up, and unplugged that a link of the group has no carrier.
	barred, unplugged bool
	own               entry
	// bound is how long this node's promise to the peer still runs.
	bound time.Duration
	// silent is since when this node has heard no heartbeat. Before reconnected it may have been cut off.
	silent, reconnected time.Duration
	// evidence means that this node has recently been shown not to be cut off. connected means that
	// the gateway has shown it.
	evidence, connected bool
	peerState
}

// A peerState is what a node knows about its peer on the LAN.
type peerState struct {
	// peer is the entry in a recent advertisement, which arrived at heardAt.
	peer    entry
	heardAt time.Duration
	// mutual means that the peer hears this node. credible means that it hears this node or its gateway.
	mutual, credible bool
	// stranded means that the peer has lost the gateway on the link of the heartbeats.
	stranded bool
	// advertises means that the peer's advertisements are known to arrive.
	advertises bool
	// contested means that the peer stands in, according to its replies to this leader's heartbeats.
	contested bool
	// Since the last iteration, the peer has answered for an address (claimed), or has probed for one.
	claimed, probed bool
}

// outranked reports whether the peer should have the group if both nodes want it.
func (in input) outranked() bool {
	order := cmp.Or(cmp.Compare(in.peer.missing, in.own.missing), cmp.Compare(in.own.priority, in.peer.priority))
	return order < 0 || order == 0 && !in.lower
}

// tolerates reports whether this node leaves the group to a peer that serves it. A peer that hears
// neither this node nor a gateway may serve nobody. Priorities then decide, as in VRRP.
func (in input) tolerates() bool {
	return in.credible || !in.preempts || in.own.priority <= in.peer.priority
}

// actions are what one iteration does for one group.
type actions struct {
	state                       groupState
	probe, keep, take, announce bool
	// confirms means that the probe only confirms an earlier one, and may be left out.
	confirms bool
	// shun means that the peer's heartbeats must no longer renew this node's promise.
	shun bool
	// yield is the reason to give up the lease, or "".
	yield string
	// urgent means that the group needs evidence.
	urgent bool
	// due is when the next step is needed, or 0 if the next advertisement is soon enough.
	due time.Duration
}

// concernPeer reports whether the peer must get an advertisement at once.
func (a actions) concernPeer() bool { return a.announce || a.probe && a.state == taking }

// A contest is this node's attempt to own one group without its peer.
type contest struct {
	// heldAt is when the peer last advertised that it serves or takes the group.
	heldAt time.Duration
	// probes counts the probes since the last answer. The newest was sent at probedAt.
	probes   int
	probedAt time.Duration
	// refuted is set once the peer has answered without advertising.
	refuted bool
	// deafSince is since when the peer advertises that it hears nobody.
	deafSince time.Duration
	// tookAt is when this node took its lease, until the addresses answer.
	tookAt time.Duration
	// pauseUntil is the end of the peer's turn, after an attempt of this node that served nothing.
	pauseUntil time.Duration
	leaseState
}

// A leaseState is the part of a contest that belongs to one lease.
type leaseState struct {
	// bothServeSince is since when the peer advertises that it serves too.
	bothServeSince time.Duration
	// answeredSince and answeredAt are the first and the last of a series of answers of a second owner.
	answeredSince, answeredAt time.Duration
	// metAt is when the peer last advertised, and probeSeenAt when it last probed.
	metAt, probeSeenAt time.Duration
	// owed means that clients may have the peer's hardware address.
	owed        bool
	announcedAt time.Duration
}

// step applies the rules of "The LAN" in ../DESIGN.md: Keep and Yield with a lease, Take and Shun without one.
func (c contest) step(in input) (contest, actions) {
	var a actions
	if in.leased {
		c, a = c.keep(in)
	} else {
		c, a = c.standBy(in)
	}
	c, a.shun = c.shun(in)
	return c, a
}

// standBy is the step of a node without a lease.
func (c contest) standBy(in input) (contest, actions) {
	// A lease that has ended sooner was interrupted, and shows no fault of the addresses.
	if servedNothing := c.tookAt != 0 && in.now-c.tookAt >= in.promise; servedNothing {
		c = pause(in)
	}
	c.tookAt, c.leaseState = 0, leaseState{}
	peersTurn := in.now < c.pauseUntil
	if !in.fit || peersTurn {
		c.probes = 0
		return c.listen(in), actions{state: idle, due: c.pauseUntil}
	}
	return c.listen(in).take(in)
}

// shun reports whether to refuse the heartbeats of a leader that only sends, and so serves nobody.
func (c contest) shun(in input) (contest, bool) {
	var (
		couldTake  = !in.leased && in.able && in.evidence
		peerIsDeaf = in.peer.state != unknown && !in.credible
		leftToPeer = in.peer.state >= taking && in.tolerates()
		outdoes    = in.eligible && in.connected && in.own.missing < in.peer.missing
		replaces   = peerIsDeaf && !leftToPeer || in.stranded && outdoes
	)
	if !couldTake || !replaces {
		c.deafSince = 0
		return c, false
	}
	c.deafSince = cmp.Or(c.deafSince, in.now)
	return c, in.now-c.deafSince >= in.pace
}

// pause gives the peer a turn. The lower ID would otherwise keep it from taking over for ever.
func pause(in input) contest { return contest{pauseUntil: in.now + in.promise*3/2} }

// byProbesAlone reports whether this node has neither heartbeats nor advertisements to go by.
func (in input) byProbesAlone() bool { return in.alone && in.peer.state == unknown }

// yields returns why an owner must give up its lease from the LAN, or "". The names are those of the
// table in ../DESIGN.md.
func (c contest) yields(in input) string {
	var (
		unfit           = !in.fit && !in.answers
		bothServe       = in.peer.state == serving && in.credible
		betterOwner     = bothServe && in.outranked()
		lastingConflict = bothServe && in.now-c.bothServeSince >= in.promise/2
		unheard         = in.peer.state == taking && in.credible && !in.mutual
		noArbiter       = !in.credible && !in.connected
		lowerPriority   = noArbiter && in.peer.state >= taking && in.peer.priority > in.own.priority
		outdone         = in.peer.state == ready && in.mutual && in.peer.missing < in.own.missing
		peersTurn       = in.now < c.pauseUntil
		markedReply     = in.byProbesAlone() && in.contested
		answered        = in.byProbesAlone() && in.claimed
		losesTie        = answered && !in.lower
		keepsAnswering  = answered && in.now-c.answeredSince >= insistsAfter
	)
	switch {
	case unfit:
		return "this node cannot serve the addresses"
	case betterOwner, lastingConflict:
		return "the peer serves the addresses too"
	case unheard, lowerPriority:
		return "the peer does not hear this node, and takes the addresses"
	case outdone, peersTurn:
		return "the peer can serve more of the addresses"
	case markedReply:
		return "the peer stands in too, and answers this leader again" // the hand-over would wait for TCP
	case losesTie, keepsAnswering:
		return "another machine answers for the addresses too"
	}
	return ""
}

// keep is the step of a node with a lease.
func (c contest) keep(in input) (contest, actions) {
	c.probes, c.refuted = 0, false
	c.probedAt = cmp.Or(c.probedAt, in.now)
	if in.answers {
		c.tookAt = 0
	}
	c.leaseState = c.observe(in)
	a := actions{state: serving, yield: c.yields(in)}
	// A lease that serves nothing would only keep the peer from serving.
	justTook := c.tookAt != 0 && in.now-c.tookAt < in.promise
	// The lost link may have carried all that the peer heard, and a hand-over to a deaf peer takes a timeout to fail.
	leavesUnheard := in.barred && in.unplugged
	a.keep = a.yield == "" && (in.answers || justTook) && !leavesUnheard
	a.urgent = a.keep
	if !a.keep {
		a.due = in.now + in.tick() // the peer waits to hear that the lease has ended
		return c, a
	}
	if in.byProbesAlone() && in.now-c.probedAt >= conflictEvery {
		a.probe, c.probedAt = true, in.now
	}
	if c.owed && in.now-c.announcedAt >= conflictEvery {
		a.announce = true
		c.owed, c.announcedAt = false, in.now
	}
	return c, a
}

// observe notes whether the peer serves the addresses, or may have served them on its side of a split.
func (t leaseState) observe(in input) leaseState {
	t.metAt = cmp.Or(t.metAt, in.now)
	if in.peer.state != serving {
		t.bothServeSince = 0
	} else if t.bothServeSince == 0 {
		t.bothServeSince, t.owed = in.now, true
	}
	if in.peer.state != unknown {
		wasApart := in.now-t.metAt > in.promise
		t.owed = t.owed || wasApart
		t.metAt = in.now
	} else if in.probed {
		wasApart := t.probeSeenAt == 0 || in.now-t.probeSeenAt > 3*conflictEvery
		t.owed = t.owed || wasApart
		t.probeSeenAt = in.now
	}
	if in.claimed {
		// Only the first answer is contradicted. If more follow, this node yields, and clients must stay with the other.
		if in.now-t.answeredAt > insistsAfter || !in.byProbesAlone() {
			t.answeredSince, t.owed = in.now, true
		}
		t.answeredAt = in.now
	}
	return t
}
