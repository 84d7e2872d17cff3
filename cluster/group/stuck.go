package group

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// A new leader has establishPromises promise lengths, and at least establishMin, to obtain its
	// first lease. After that, it is probably waiting for something that will not happen.
	establishPromises = 3
	establishMin      = 2 * time.Second
	// With slow disks it has establishSyncs times the duration of its election, which took one sync.
	// A commit takes two syncs on the leader and then two on a voter.
	establishSyncs = 8
	// stuckRetry is how long a stuck leader that still leads waits before it steps down again.
	stuckRetry = 5 * time.Minute
)

// await returns true when wait does, and false if leadership or ctx ends first. If wait takes
// longer than within, await steps down, and does so again every stuckRetry.
func (g *Group) await(ctx context.Context, term uint64, within time.Duration, obstacle string, wait func(ctx context.Context, term uint64) bool) bool {
	for retry := false; ; retry, within = true, stuckRetry {
		bounded, cancel := context.WithTimeout(ctx, within)
		done := wait(bounded, term)
		cancel()
		if done {
			return true
		}
		if ctx.Err() != nil || !g.leads(term) {
			return false
		}
		g.stepDownStuck(ctx, term, obstacle, retry)
	}
}

// stuckLeader records that this node was elected but could not obtain a lease.
type stuckLeader struct {
	// steppedDown is set if the node stepped down for that reason and has not owned since.
	steppedDown atomic.Bool
	// obstacle says why the node leads but does not own. Nil and "" mean that nothing is wrong.
	obstacle atomic.Pointer[string]
}

// stepDownStuck steps down in a term in which this node cannot own. If no node can own, leadership
// must not circulate. So a node that has not owned since it last stepped down stays leader until
// the retry. The exception is a node that has since followed a leader for longer than a
// stuck leader would have lasted, because the situation has then changed.
func (g *Group) stepDownStuck(ctx context.Context, term uint64, obstacle string, retry bool) {
	g.setObstacle(obstacle)
	reelected := g.stuck.steppedDown.Swap(true) && !retry
	if reelected && g.fence.followed() < 2*g.establishTimeout() {
		g.log.Warn("re-elected after stepping down, but still cannot own addresses", "term", term, "reason", obstacle)
		return
	}
	g.stepDown(ctx, term, fmt.Sprintf("%s was elected but could not own addresses: %s", g.nameOf(g.self), obstacle))
}

func (g *Group) setObstacle(why string) {
	was := ""
	if old := g.stuck.obstacle.Swap(&why); old != nil {
		was = *old
	}
	if was != why {
		g.changed.Notify()
	}
}

// establishTimeout returns the time that a new leader has to obtain its first lease.
func (g *Group) establishTimeout() time.Duration {
	promise, _ := g.fence.timing()
	return max(establishPromises*promise, establishMin)
}

// awaitLease returns true once this leader has a lease in term, and false if leadership or ctx ends
// first.
func (g *Group) awaitLease(ctx context.Context, term uint64) bool {
	if g.Status().Obstacle == "" { // otherwise the status would go on showing it
		select {
		case <-g.rush.Over():
		case <-ctx.Done():
		}
	}
	// Back off: this poll delays no address, and after a recovery the lease is seconds away.
	for pause := appliedPoll; g.leads(term); pause = min(2*pause, g.length()/10) {
		led, until := g.fence.until()
		leased := until > g.now() || g.fence.onLAN()
		if led == term && leased {
			return true
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
	return false
}
