package group

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/lease"
)

const (
	// A leader whose lease has expired waits 1/graceShare of a promise for it to return. It waits
	// 1/graceShareStalled if its own check was late: the machine stalled, and the replies to a new
	// heartbeat need time to arrive.
	graceShare, graceShareStalled = 20, 5
	// graceMin is the shortest such wait, and graceChecks the number of checks during it.
	graceMin    = time.Millisecond
	graceChecks = 3
)

// An isolationCheck decides whether a leader has stopped receiving (an asymmetric partition). Its
// heartbeats may still arrive and renew the voters' promises, but no reply supports its lease.
type isolationCheck struct {
	term       uint64
	at         time.Duration // time of the last check
	pause      time.Duration // between two checks
	checks     int           // consecutive checks without a lease
	isolatedIn uint64        // the term in which the leader was found isolated
}

// step runs one check. It returns whether to send heartbeats at once, whether the leader is
// isolated, and when to check again. It reports isolation once per term. until is the end of the
// lease of term. It is 0 if no lease is expected: before the first one, or during a transfer.
func (h *isolationCheck) step(now time.Duration, term uint64, until, promise time.Duration) (probe, isolated bool, next time.Duration) {
	expired := term != 0 && until != 0 && until <= now
	if !expired || term == h.isolatedIn {
		h.checks = 0
		switch left := until - now; {
		case term == 0:
			return false, false, pollInterval
		case left > 0:
			return false, false, left
		}
		return false, false, promise / 4
	}
	wait := func(share time.Duration) time.Duration { return max(promise/share, graceMin) / graceChecks }
	late := now - until
	if h.checks > 0 && h.term == term {
		late = now - h.at - h.pause
		if late < -h.pause/4 {
			return false, false, -late // woken early, which must not shorten the wait
		}
	}
	stalled := late > max(promise/graceShare, graceMin)
	firstCheck := h.checks == 0 || h.term != term
	if firstCheck || stalled {
		h.pause = wait(graceShare)
		if stalled {
			h.pause = wait(graceShareStalled)
		}
		h.term = term
		h.checks = 1
		h.at = now
		return stalled, false, h.pause
	}
	h.checks, h.at = h.checks+1, now
	if h.checks <= graceChecks {
		return false, false, h.pause
	}
	h.checks, h.isolatedIn = 0, term
	return false, true, pollInterval
}

// fullLeaseEnd returns when a lease that ends at until would end if it used the whole promise.
// During a change of the heartbeat timeout, leases are short and promises long. A step-down can then
// cost a long promise, so the end of a short lease is no reason for one.
func fullLeaseEnd(until, promise, length time.Duration) time.Duration {
	if until == 0 {
		return 0
	}
	return until + max(lease.Length(promise)-length, 0)
}

// watchLease steps down when this node stops receiving replies from its voters. Otherwise they
// would stay under a promise for a full promise length after its last heartbeat.
func (g *Group) watchLease(ctx context.Context) {
	timer := g.fence.timers.lease // reset by each renewal of the lease
	timer.Reset(0)
	defer timer.Stop()
	var h isolationCheck
	// After a pause of the machine all replies are old. The voters get time for new ones, once for
	// each lease that has expired.
	var probed struct{ lease, replyBy time.Duration }
	for {
		select {
		case <-g.wake.lease:
		case <-ctx.Done():
			return
		}
		term, until := g.fence.until()
		promise, length := g.fence.timing()
		probe, isolated, next := h.step(g.now(), term, max(fullLeaseEnd(until, promise, length), g.fence.receivesUntil()), promise)
		if probe && until != probed.lease {
			probed.lease, probed.replyBy = until, g.now()+promise/2
		}
		leads := g.leads(term)
		switch {
		case probe && leads:
			g.confirm(term)
		case isolated && leads:
			g.stepDownIsolated(ctx, term)
		}
		switch led, now := g.raft.CurrentTerm(), g.now(); {
		case until > now || !g.leads(led):
		case now < probed.replyBy:
			next = min(next, probed.replyBy-now)
		default:
			next = min(next, g.checkQuorum(led))
		}
		timer.Reset(alignPoll(next))
	}
}
