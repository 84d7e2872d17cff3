package beat

import "time"

const (
	// quickShare is the number of times per interval that an unanswered datagram is repeated. That
	// gives about 40 tries before a lease ends.
	quickShare = 25
	// lostAfter is for how many intervals datagrams may stay unanswered before the stream replaces
	// them. It bounds what a node that is gone is sent.
	lostAfter = 3
	// checkEvery is how often datagrams are tried while they are not answered.
	checkEvery = 2 * time.Second
	// recheckEvery is how often a node that leads nothing tries datagrams that were answered.
	recheckEvery = time.Minute
	// replaceAfter is how long the stream may stay unanswered, while datagrams are answered, before a
	// new connection is tried. It is also the time between such tries.
	replaceAfter = 5 * time.Second
	// abandonAfter is how long a connection is kept while nothing is answered and no new one can be
	// made. Under heavy loss a handshake rarely succeeds, and the datagrams need the old keys.
	abandonAfter = 30 * time.Second
)

// A via is a set of paths.
type via uint8

const (
	viaStream via = 1 << iota
	viaDatagram
)

// A path is what the sender knows about the stream or the datagrams to one node.
type path struct {
	used, replied bool
	sentAt        time.Duration
	// waiting is set while nothing has arrived since the message that was sent at since.
	waiting bool
	since   time.Duration
}

func (p *path) send(now time.Duration) {
	p.used, p.sentAt = true, now
	if !p.waiting {
		p.waiting, p.since = true, now
	}
}

func (p *path) reply() { p.replied, p.waiting = true, false }

func (p path) silentFor(d, now time.Duration) bool { return p.waiting && now-p.since > d }

func (p path) unusedFor(d, now time.Duration) bool { return !p.used || now-p.sentAt >= d }

// triesOfABlock is how many tries must fail before datagrams count as blocked. One proves nothing: the first
// datagram of a connection can arrive before the other node has a socket for it.
const triesOfABlock = 2

// tries counts datagrams that were sent at least checkEvery apart, up to triesOfABlock.
type tries struct {
	count int
	last  time.Duration
}

func (t *tries) send(now time.Duration) {
	if isNewTry := t.count == 0 || now-t.last >= checkEvery; isNewTry && t.count < triesOfABlock {
		t.count, t.last = t.count+1, now
	}
}

// paths chooses how beats travel to one node. Datagrams are preferred, because a lost one does not
// hold back the next.
type paths struct {
	stream, datagram path
	// unanswered has the tries of datagrams on this connection since their last reply.
	unanswered tries
	// roundTrip follows the fastest recent reply. A slower one has probably met loss.
	roundTrip time.Duration
}

func (p paths) datagramsWork(now, interval time.Duration) bool {
	return p.datagram.replied && !p.datagram.silentFor(lostAfter*interval, now)
}

// datagramsBlocked is only for reports. Beats use the stream as soon as datagramsWork is false.
func (p paths) datagramsBlocked(now, interval time.Duration) bool {
	return p.unanswered.count == triesOfABlock && now-p.unanswered.last > lostAfter*interval
}

func (p *paths) reply(on via) {
	if on == viaStream {
		p.stream.reply()
	} else {
		p.datagram.reply()
		p.unanswered = tries{}
	}
}

// silentFor reports whether nothing has arrived on any path for d.
func (p paths) silentFor(d, now time.Duration) bool {
	return p.stream.silentFor(d, now) && (!p.datagram.replied || p.datagram.silentFor(d, now))
}

// first returns the paths for the first copy of a beat.
func (p paths) first(now, interval time.Duration) (v via) {
	work := p.datagramsWork(now, interval)
	if work || p.datagram.unusedFor(checkEvery, now) {
		v |= viaDatagram
	}
	if !work || p.datagram.waiting || p.stream.unusedFor(idleFor, now) {
		v |= viaStream
	}
	return v
}

// probe returns the paths for an empty beat.
func (p paths) probe(now time.Duration) via {
	if p.datagram.waiting || p.datagram.unusedFor(recheckEvery, now) {
		return viaStream | viaDatagram
	}
	return viaStream
}

// again returns the paths for a further copy of the beat that was first sent at sent.
func (p paths) again(sent, now, interval time.Duration) via {
	if p.datagramsWork(now, interval) && now-max(sent, p.stream.sentAt) < interval/repeatShare {
		return viaDatagram
	}
	return viaDatagram | viaStream
}

// next returns when to repeat the beat that was first sent at sent.
func (p paths) next(sent, now, interval time.Duration) time.Duration {
	slow := now + interval/repeatShare
	if !p.datagramsWork(now, interval) {
		return slow
	}
	return min(slow, max(now, sent+p.roundTrip)+max(interval/quickShare, p.roundTrip/4, time.Millisecond))
}

func (p *paths) measure(took time.Duration) {
	if p.roundTrip == 0 {
		p.roundTrip = took
	}
	p.roundTrip = min(took, p.roundTrip+p.roundTrip/8)
}
