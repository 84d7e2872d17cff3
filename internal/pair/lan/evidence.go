package lan

import "time"

// This file has the pure bookkeeping of what shows that a node is not the one that is cut off.
// Instants are 0 for never.

const (
	// tickShare is the number of iterations per heartbeat timeout while something is awaited.
	tickShare = 30
	// retries is how often an unanswered question is repeated at once.
	retries = 2
	// slowAsk is the time between questions to a gateway that is gone, and idleAsk between those
	// that no lease waits for.
	slowAsk, idleAsk = 300 * time.Millisecond, time.Second
	// goneAfter is how long the gateway must have answered without the peer, before the peer counts
	// as gone. The ports of a failing switch do not all stop at the same instant.
	goneAfter = 2 * time.Second
	// askMargin is how long before the end of a lease the next question is due, at least.
	askMargin = 20 * time.Millisecond
)

// timing is the heartbeat timeout, and the time between two heartbeats.
type timing struct{ promise, pace time.Duration }

// tick follows the pace while the timeout changes. A promise is then the longer one, and a lease the shorter.
func (t timing) tick() time.Duration { return min(t.promise/tickShare, t.pace/9) }

// answerLasts is the longest time between questions that sustains a lease: 0.7 timeouts.
func (t timing) answerLasts() time.Duration { return t.pace * 21 / 10 }

// askEvery is the time between those questions. Under a very short timeout they are as frequent as
// heartbeats, so that the lease outlasts the same delays of the process.
func (t timing) askEvery() time.Duration {
	return max(t.pace, min(t.answerLasts(), t.pace*27/10-askMargin))
}

// recent reports whether an instant is at most 0.8 timeouts old. A lease that starts then still runs.
func (t timing) recent(now, at time.Duration) bool { return at != 0 && now-at <= t.pace*12/5 }

// reach tracks whether the gateway answers.
type reach struct {
	// answered is when the newest answered question was sent.
	answered time.Duration
	// since is when the gateway answered again after it had not. Until then this node may have been
	// cut off, and may have missed its peer.
	since time.Duration
	// steadySince is the same, but overlooks a gateway that is only too slow for a short timeout, or loses one answer.
	steadySince time.Duration
	// pending is when the oldest unanswered question was sent, and asked when the newest was.
	pending, asked time.Duration
	// credit is the question that an answer counts for. ARP cannot tell, so it is the first of a
	// series of quick repetitions.
	credit time.Duration
	tries  int
	// delay is how much longer than a quick gateway this one needs. If a question was repeated, the first
	// may have been lost or refused. The delay is then only apparent, until the repetition is answered too.
	delay, apparent time.Duration
	// serving means that this node has a lease. Its peer must soon learn that it was cut off.
	serving bool
}

// answer records an answer of the gateway.
func (r reach) answer(now time.Duration, t timing) reach {
	if r.pending == 0 {
		r.delay = r.apparent
		return r
	}
	late := now - r.pending - 2*t.tick()
	// A late answer to a single question shows a busy process or gateway, and no lost frame.
	repeated := r.asked != r.pending && late > 0
	missedFor := func(d time.Duration) bool { return repeated && (r.answered == 0 || now-r.answered > d) }
	if missedFor(t.promise) {
		r.since = now
	}
	if missedFor(max(t.promise, 2*slowAsk)) {
		r.steadySince = now
	}
	r.apparent = min(max(late, 0), t.pace*3/5)
	if r.tries == 1 {
		r.delay = r.apparent
	}
	r.asked = max(r.asked, r.credit) // resume needs no further question
	r.answered, r.credit = r.credit, 0
	r.pending, r.tries = 0, 0
	return r
}

// due returns when to ask next. urgent means that a lease depends on the answer.
func (r reach) due(t timing, urgent bool) time.Duration {
	switch {
	case r.asked == 0:
		return 0
	case r.pending != 0 && r.tries <= retries && urgent:
		return r.asked + r.delay + 2*t.tick()
	case r.pending != 0 && (urgent || r.tries <= retries):
		return r.asked + min(slowAsk, t.promise)
	case r.pending != 0:
		return r.asked + idleAsk/2 // the peer may be cut off too, and must soon learn of a recovery
	case urgent:
		return r.answered + t.askEvery() - r.delay
	case r.serving:
		return r.answered + max(slowAsk, t.promise)
	}
	return max(r.asked, r.answered) + idleAsk
}

// resume makes a question due at once if this process was paused, or a link or the gateway has returned. A question
// from before a pause may never have been sent.
func (r reach) resume(paused, replugged bool) reach {
	if paused {
		r.pending = 0
	}
	if paused || replugged {
		r.asked, r.tries = 0, 0
	}
	return r
}

// ask records a question.
func (r reach) ask(now time.Duration, t timing) reach {
	if r.pending == 0 {
		r.pending = now
	}
	if r.credit == 0 || now-r.credit > t.answerLasts() {
		r.credit = now
	}
	r.asked, r.tries = now, r.tries+1
	return r
}

func (r reach) flags(now time.Duration, t timing) flags {
	waited := now - r.pending
	inTime := r.pending == 0 || waited < t.pace
	return flagIf(r.answered != 0 && inTime, connected) |
		flagIf(r.answered != 0 && now-r.answered <= t.promise, justAnswered) |
		flagIf(r.pending != 0 && waited > t.promise, cutOff)
}

// A deadTimer decides whether the peer is gone. A node that then loses its gateway is not the one
// that was cut off from its peer, and goes on with a carrier alone.
type deadTimer struct {
	// seen is when the peer last showed that it could take over.
	seen time.Duration
	gone bool
}

func (d deadTimer) step(seen time.Duration, r reach, t timing) deadTimer {
	if seen > d.seen {
		d = deadTimer{seen: seen}
	}
	d.gone = d.gone || r.answered-max(d.seen, r.steadySince) >= max(goneAfter, 2*t.promise)
	return d
}

// A dialogue is the exchange of advertisements with the peer.
type dialogue struct {
	// seq is that of this node's newest advertisement. sent has the times of the last ones.
	seq  uint64
	sent [64]time.Duration
	// peer is the peer's newest advertisement, which arrived at heardAt.
	peer    advert
	heardAt time.Duration
	// ackedAt is when this node sent the newest advertisement that the peer has acknowledged.
	ackedAt time.Duration
}

// send numbers an advertisement.
func (d *dialogue) send(now time.Duration, a advert) advert {
	d.seq++
	d.sent[d.seq%uint64(len(d.sent))] = now
	a.seq, a.ack = d.seq, d.peer.seq
	return a
}

// sentAt returns when an advertisement of this process was sent, or 0 if that is not known.
func (d *dialogue) sentAt(seq uint64) time.Duration {
	if d.seq-seq >= uint64(len(d.sent)) {
		return 0
	}
	return d.sent[seq%uint64(len(d.sent))]
}

// hear records an advertisement of the peer. It refuses a copy, and an older one of the same process.
func (d *dialogue) hear(now time.Duration, a advert) bool {
	if d.heardAt != 0 && d.peer.seq-a.seq < 1<<40 {
		return false
	}
	d.peer, d.heardAt = a, now
	d.ackedAt = max(d.ackedAt, d.sentAt(a.ack))
	return true
}
