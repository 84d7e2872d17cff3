package group

import (
	"context"
	"slices"
	"sync"
	"time"
)

// renewalPause is the time between attempts to renew the promises of unresponsive voters.
const renewalPause = 200 * time.Millisecond

// renewPromises asks the released voters to renew their promises. After a failed transfer, the
// leader has no lease until a majority has. It returns when it has any lease again, or when all
// calls have ended. Slow voters may still reply after it returns.
func (g *Group) renewPromises(ctx context.Context, r Release, ask func(id string) bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	g.fence.withdrawRelease()
	_, _, released := g.fence.releasedVoters()
	var calls sync.WaitGroup
	asked := make(chan struct{}, len(released))
	n := 0
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		isReleased := string(s.ID) != g.self && slices.Contains(released, string(s.ID))
		if !isReleased || !ask(string(s.ID)) {
			continue
		}
		n++
		calls.Go(func() {
			sent := g.now()
			if err := g.peers.CallRenewal(ctx, string(s.ID), string(s.Address), r); err != nil {
				g.log.Debug("cannot withdraw the release", "voter", s.ID, "error", err)
			} else {
				g.fence.promiseRenewed(r.Term, r.Seq, string(s.ID), sent)
			}
			asked <- struct{}{}
		})
	}
	g.activity.calls.Go(func() { calls.Wait(); cancel() })
	leased := func() bool { _, until := g.fence.until(); return until > g.now() }
	// The node of a pair that can serve alone must not wait for a peer that may be dead.
	servesAlone := func() bool { return leased() && g.fence.grant().Held || g.fence.onLAN() }
	for n > 0 && !servesAlone() {
		select {
		case <-asked:
			n--
			if leased() {
				n = 0
			}
		case <-time.After(g.length() / 30):
		}
	}
	g.changed.Notify()
}

// retryPromiseRenewal repeats renewPromises for unreachable voters until all have renewed or this
// node no longer leads. It asks only voters that have replied recently. The request alone renews a
// voter's promise, and that promise is useless if the leader cannot receive the reply.
func (g *Group) retryPromiseRenewal(ctx context.Context) {
	for {
		select {
		case <-g.wake.released:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(renewalPause):
		case <-ctx.Done():
			return
		}
		var (
			term, seq uint64
			released  []string
		)
		// One consistent read: the release of a running transfer must not be withdrawn.
		transferring := g.activity.transferringDuring(func() { term, seq, released = g.fence.releasedVoters() })
		if len(released) == 0 {
			continue
		}
		Signal(g.wake.released) // check again later
		if !transferring {
			since := g.now() - g.length()
			g.renewPromises(ctx, Release{Group: g.name, Term: term, Seq: seq, From: g.self}, func(id string) bool { return g.trans.answeredSince(id, since) })
		}
	}
}
