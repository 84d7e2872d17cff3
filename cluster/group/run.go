package group

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/wait"
)

// pollInterval is how often Raft's state is polled, because Raft does not announce every change.
const pollInterval = time.Second

// alignPoll returns a timer duration. It aligns pollInterval with the other periodic timers of the
// process, so that an idle daemon wakes only once, and leaves other durations unchanged.
func alignPoll(after time.Duration) time.Duration {
	if after == pollInterval {
		return wait.UntilAligned(pollInterval)
	}
	return after
}

// Run tracks leadership and maintains the lease until ctx ends. It then shuts Raft down.
func (g *Group) Run(ctx context.Context) error {
	observer := raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.PeerObservation, raft.RaftState:
			Signal(g.wake.observed)
		}
		return false
	})
	g.raft.RegisterObserver(observer)
	defer g.raft.DeregisterObserver(observer)

	poll := time.NewTimer(0)
	defer poll.Stop()
	var tasks errgroup.Group
	defer tasks.Wait()
	loopCtx, stopLoops := context.WithCancel(ctx)
	defer stopLoops()
	var loops errgroup.Group
	loops.Go(func() error { g.retryPromiseRenewal(loopCtx); return nil })
	loops.Go(func() error { g.sendExtraHeartbeats(loopCtx); return nil })
	loops.Go(func() error { g.watchLease(loopCtx); return nil })
	loops.Go(func() error { g.extendCampaigns(loopCtx); return nil })
	loops.Go(func() error { g.detectLeaderFailure(loopCtx); return nil })
	if g.fence.pair.vote != nil {
		loops.Go(func() error { g.yieldToStandIn(loopCtx); return nil })
	}
	if g.election.bootstrapped {
		loops.Go(func() error { g.electFirst(loopCtx); return nil })
	}
	cancel := func() {}
	defer func() { cancel() }()
	var settled <-chan struct{} // nil unless a change of role has yet to be announced
	for {
		select {
		case <-ctx.Done():
			g.leavePair()
			g.fence.revoke(g.raft.CurrentTerm())
			cancel()
			tasks.Wait()
			g.activity.drainTransfers()
			g.leaveBeats() // ends the heartbeats that wait in a beat
			err := g.shutDownRaft()
			loops.Wait()
			close(g.activity.ended)
			g.activity.calls.Wait()
			return errors.Join(err, g.trans.Close())
		case leading := <-g.wake.leadership:
			g.extendRush()
			if leading {
				g.won.in(g.raft.CurrentTerm(), g.now())
				Signal(g.wake.lease)
			} else {
				g.leadershipLost()
			}
			Signal(g.wake.role)
			cancel()
			tasks.Wait()
			if !leading {
				g.leadershipLost() // establish may have finished since the first call
				settled = g.rush.Over()
				continue
			}
			var establishing context.Context
			establishing, cancel = context.WithCancel(ctx)
			tasks.Go(func() error { g.establish(establishing); return nil })
		case <-g.wake.observed:
			g.trans.third.changed.Notify()
			g.fence.alarmPair()
			g.extendRush()
			settled = g.rush.Over()
			Signal(g.wake.role)
		case <-settled:
			settled = nil
			g.changed.Notify()
		case <-g.wake.renew:
			g.fence.alarmPair()
		case <-poll.C:
			Signal(g.wake.role)
			g.sendCommitIndex()
			g.endStalledTransfer()
		}
		g.startHeartbeats(loopCtx)
		g.fence.renew()
		next := pollInterval
		if g.fence.alone() {
			next = max(g.length()/5, time.Millisecond)
		} else if g.fence.grant().Backs() {
			next = g.beatPace() // the third voter renews the lease as often as the peer would
		}
		poll.Reset(alignPoll(next))
	}
}

// Close closes a group that was opened but is not running.
func (g *Group) Close() error {
	g.leavePair()
	g.leaveBeats()
	err := g.shutDownRaft()
	close(g.activity.ended)
	return errors.Join(err, g.trans.Close())
}

// shutDownRaft waits for Raft's goroutines. Raft then closes the transport. Requests must still be answered until then,
// or those goroutines would wait for them.
func (g *Group) shutDownRaft() error {
	stopped := g.raft.Shutdown()
	g.trans.endCalls()
	return stopped.Error()
}

// leadershipLost ends the lease of the term that this node led. It runs some time after the loss.
// If this node has won a later term since, it keeps that term's lease.
func (g *Group) leadershipLost() {
	term, _ := g.fence.until()
	if g.raft.State() == raft.Leader && g.raft.CurrentTerm() == term {
		return
	}
	g.setObstacle("")
	if term != 0 {
		g.fence.revoke(term)
		g.log.Info("no longer leader", "term", term)
	}
}
