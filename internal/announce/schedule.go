package announce

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// An ownership says whether this node owns an instance's addresses, and for how long.
type ownership struct {
	// epoch is the Raft term of the ownership, or 0 if this node is not the owner. until is the
	// last known end of the lease, on the boottime clock.
	epoch uint64
	until time.Duration
}

const (
	// failures is how many attempts have to fail before the addresses count as not announced.
	failures = 3
	// firstPause is the delay before the first retry. It doubles up to lastPause, or up to
	// longPause if a retry is unlikely to help.
	firstPause = time.Second
	lastPause  = 30 * time.Second
	longPause  = 5 * time.Minute
	// throttledPause is the delay before the first retry after rate limiting.
	throttledPause = 5 * time.Second
)

// observePauses are the delays between the first observe requests, which come 1, 3 and 10 s after a
// move. Networks report changes late, and a delayed request of another node may take the addresses
// back.
var observePauses = [...]time.Duration{time.Second, 2 * time.Second, 7 * time.Second}

// A schedule decides which request an announcer gets next for an instance's addresses, during an
// ownership and after it. It is pure: the caller passes the time and sends the requests.
type schedule struct {
	ownership
	// round grows with each change of ownership. An answer from an earlier round is stale.
	round uint64
	// releasedEpoch is the epoch in which the addresses were last released.
	releasedEpoch uint64
	// next is the next request, or "", and at is its due time. asked is the request in flight.
	next, asked message.Verb
	at          time.Duration

	observed int // times that the addresses were observed here since the move
	lost     int // consecutive times that they were observed elsewhere
	failed   int // consecutive failed attempts
	faults   int // those of them that were no passing condition
	// since is when the first of the failed attempts was due. overdue: a passing condition has
	// outlasted the announcer's timeout.
	since   time.Duration
	overdue bool
	// driverDied: the driver exited after the request, so its answer is no longer valid.
	driverDied bool
	// lasting: the last attempt failed for a reason that only an operator can fix.
	lasting bool
}

// update applies the current ownership. changed reports that the addresses or their settings have
// changed.
func (c schedule) update(now time.Duration, l ownership, changed bool) schedule {
	was := c.ownership
	c.ownership = l
	switch {
	case l.epoch != 0 && (l.epoch != was.epoch || changed):
		return schedule{ownership: l, round: c.round + 1, next: message.Ensure, at: now}
	case l.epoch == 0 && was.epoch != 0 && now < was.until:
		// A planned release: the lease had not ended.
		return schedule{round: c.round + 1, releasedEpoch: was.epoch, next: message.Release, at: now}
	case l.epoch == 0 && was.epoch != 0:
		return schedule{round: c.round + 1}
	}
	return c
}

// due returns the request to send now, or "". No other request is due until it is answered.
func (c schedule) due(now time.Duration) (schedule, message.Verb) {
	if c.asked != "" || c.next == "" || now < c.at {
		return c, ""
	}
	c.asked, c.next = c.next, ""
	return c, c.asked
}

// answered applies the answer to this round's request. verify is the interval between observe
// requests, and timeout is how long a move may take.
func (c schedule) answered(now time.Duration, a message.Answer, verify, timeout time.Duration) schedule {
	verb := c.asked
	c.asked = ""
	then := func(next message.Verb, pause time.Duration) schedule {
		if c.driverDied && next == message.Observe {
			next, pause = message.Ensure, firstPause
		}
		c.driverDied = false
		c.next, c.at = next, now+pause
		return c
	}
	switch {
	case verb == message.Release:
		return c // the successor moves the addresses whatever the result
	case verb == message.Ensure && a.OK:
		c = c.delivered()
		c.observed = 0
		return then(message.Observe, observePauses[0])
	case verb == message.Ensure && a.Error.Class == message.Expired:
		return then(message.Ensure, firstPause) // this node is still the owner; the driver will get a renewal
	case verb == message.Ensure:
		if c.failed++; c.failed == 1 {
			c.since = c.at
		}
		if a.Error.Class.Passing() {
			c.overdue = now-c.since >= timeout
		} else {
			c.faults++
		}
		c.lasting = a.Error.Class.Lasting()
		if a.Error.Class == message.Conflict {
			return then(message.Observe, pauseAfter(a.Error, c.failed))
		}
		return then(message.Ensure, pauseAfter(a.Error, c.failed))
	case !a.OK && c.failed > 0:
		return then(message.Ensure, 0) // the move is still to be made
	case !a.OK:
		// A failed observe request does not mean that the addresses have moved away.
		return then(message.Observe, max(pauseAfter(a.Error, 1), verify))
	case a.Here:
		c = c.delivered()
		c.observed++
		if c.observed < len(observePauses) {
			return then(message.Observe, observePauses[c.observed])
		}
		c.lost = 0
		return then(message.Observe, verify)
	case c.failed > 0:
		return then(message.Ensure, 0) // the pause came before this read
	}
	c.lost++
	if c.lost == 1 {
		return then(message.Ensure, 0)
	}
	return then(message.Ensure, doubled(firstPause, c.lost-1, lastPause)) // another node keeps taking them
}

// delivered forgets the failed attempts, because the addresses have arrived.
func (c schedule) delivered() schedule {
	c.failed, c.faults, c.lasting, c.overdue = 0, 0, false, false
	return c
}

// died records that the driver has exited. Its announcements may have ended with it.
func (c schedule) died(now time.Duration) schedule {
	switch {
	case c.asked != "":
		c.driverDied = true
	case c.next == message.Observe:
		c.next, c.at = message.Ensure, now+firstPause
	}
	return c
}

// failing tells whether the addresses count as not announced.
func (c schedule) failing() bool {
	return c.epoch != 0 && (c.lasting || c.overdue || c.faults >= failures)
}

// pauseAfter returns the retry delay after n failed attempts.
func pauseAfter(e *message.Error, n int) time.Duration {
	pause := doubled(firstPause, n, lastPause)
	switch {
	case e.Class == message.Throttled:
		pause = doubled(throttledPause, n, longPause)
	case e.Class.Lasting():
		pause = doubled(lastPause, n, longPause)
	}
	return max(pause, time.Duration(e.RetryAfterMS)*time.Millisecond)
}

// retryBy returns the latest time for the retry of a request that has failed now, after it took some time.
func retryBy(now, took, interval time.Duration, e *message.Error) time.Duration {
	return now + max(interval-took, firstPause, time.Duration(e.RetryAfterMS)*time.Millisecond)
}

// doubled returns the nth delay of an exponential backoff from first up to last.
func doubled(first time.Duration, n int, last time.Duration) time.Duration {
	return min(first<<min(max(n-1, 0), 16), last)
}

// Intervals between preflight checks, which ask whether this node could announce the addresses as
// their owner.
const (
	preflightInterval = 5 * time.Minute
	preflightAgain    = 5 * time.Second
)

// A preflight schedules the preflight checks. With the zero value, a check is due now.
type preflight struct {
	asked  bool
	at     time.Duration
	failed int // times in a row
	// unfit: the last check that was not throttled has failed.
	unfit bool
	class message.Class // of the last failure
}

func (p preflight) due(now time.Duration) (preflight, bool) {
	if p.asked || now < p.at {
		return p, false
	}
	p.asked = true
	return p, true
}

// answered applies an answer. The next check is due within the interval, unless the network has
// asked for a longer delay.
func (p preflight) answered(now time.Duration, a message.Answer, interval time.Duration) preflight {
	p.asked = false
	if a.OK {
		p.failed, p.unfit = 0, false
		p.at = now + interval
		return p
	}
	p.failed, p.class = p.failed+1, a.Error.Class
	p.unfit = p.unfit || a.Error.Class != message.Throttled
	p.at = now + max(doubled(preflightAgain, p.failed, interval), time.Duration(a.Error.RetryAfterMS)*time.Millisecond)
	return p
}
