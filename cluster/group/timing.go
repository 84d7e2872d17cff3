package group

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
)

// retiming holds what follows from a change of the heartbeat timeout.
type retiming struct {
	notify func(heartbeat time.Duration) // Options.Retimed
	// unsteady is the instant until which Raft may still send heartbeats at the previous pace.
	unsteady atomic.Int64
}

// SetTiming applies the heartbeat setting from the given version of the replicated state. It
// ignores a version that is older than one already applied.
//
// During a change, voters promise the longer of the old and new timeouts, and Raft uses the longer
// one too. The leader counts on the shorter one. Until all voters have changed, it keeps its lease
// with extra heartbeats.
func (g *Group) SetTiming(version uint64, h state.HeartbeatSetting) {
	g.fence.setTiming(version, h.Promise(), lease.Length(h.Counted()))
	Signal(g.wake.pace)
	g.timers.lock()
	defer g.timers.unlock()
	heartbeat, _ := g.fence.timing() // a later caller may have overtaken this one
	was := g.timers.timeout()
	if was == heartbeat {
		return
	}
	// Raft may still sleep for up to a fifth of the old timeout before its next heartbeat, and no
	// acknowledgement supports the new lease yet.
	g.retiming.unsteady.Store(int64(g.now() + max(was, heartbeat)))
	g.timers.set(heartbeat)
	g.timers.wake()
	Signal(g.wake.role)
	if g.retiming.notify != nil {
		g.retiming.notify(heartbeat)
	}
	Signal(g.wake.pace)
}

// paceShare is the number of extra heartbeats per lease, while Raft's own are too rare.
const paceShare = 7

// needsExtraHeartbeat decides whether a leader needs a heartbeat in addition to Raft's, and when to
// decide again. Raft paces heartbeats by its own timeout. During a change that is the longer
// timeout, and for a while afterwards it is the previous one.
func needsExtraHeartbeat(now, until, promise, length, unsteady time.Duration) (beat bool, next time.Duration) {
	if length >= lease.Length(promise) && now >= unsteady {
		return false, pollInterval
	}
	// The running lease may date from before the timeout grew.
	return true, max(min(length, until-now)/paceShare, min(length/paceShare, 5*time.Millisecond))
}

// sendExtraHeartbeats sends the heartbeats that needsExtraHeartbeat calls for.
func (g *Group) sendExtraHeartbeats(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-g.wake.pace:
		case <-ctx.Done():
			return
		}
		next := pollInterval
		if term, until := g.fence.until(); term != 0 {
			var beat bool
			promise, length := g.fence.timing()
			if beat, next = needsExtraHeartbeat(g.now(), until, promise, length, time.Duration(g.retiming.unsteady.Load())); beat && g.leads(term) {
				g.confirm(term)
			}
		}
		timer.Reset(alignPoll(next))
	}
}
