package lan

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

// pollEvery lets both nodes know of a silent gateway within goneAfter.
const pollEvery = time.Second

// polls reports whether a node must watch the gateway. The holder is the owner, and stays idle until
// a node misses the gateway. While the peer is away, the loop asks instead.
func polls(s pair.Status) bool {
	onLAN := s.Pair.Tiebreak.Mode == state.TiebreakLAN && s.Active
	missed := s.Own.Preflight.Silent || s.Peer.Preflight.Silent
	return onLAN && !s.Away && (s.Own.Stance != pair.Holder || missed)
}

// keepPolling asks the gateway while the pair is well. Nodes that both know it to be silent need no answer
// of it when one of them fails.
func (w *Watcher) keepPolling(ctx context.Context) {
	t := w.newTest().withShare(pollShare)
	defer t.wire.close()
	var due <-chan time.Time // nil asks at once
	for peerMisses := false; ; {
		changed, s := w.cfg.Keeper.Changed(), w.cfg.Keeper.Status()
		switch {
		case !polls(s):
			due = nil
			t.wire.close()
		case due == nil || s.Peer.Preflight.Silent != peerMisses:
			t.poll(ctx, s.Own.Preflight.Silent)
			due = time.After(wait.UntilAligned(pollEvery))
		}
		peerMisses = s.Peer.Preflight.Silent
		select {
		case <-changed:
		case <-due:
			due = nil
		case <-ctx.Done():
			return
		}
	}
}

// poll tells the Keeper whether the gateway is silent. It raises no alarm: a preflight follows each change.
func (t *test) poll(ctx context.Context, wasSilent bool) {
	k := t.knowledge()
	leaseMayNeedAnswer := k.apart || !k.prompt
	if !k.gateway.Addr.IsValid() || leaseMayNeedAnswer {
		return
	}
	ctx, t.abandon = context.WithCancel(ctx)
	defer t.abandon()
	tries := testTries
	if wasSilent {
		tries, k.gateway.mac = 1, nil // its successor may have another hardware address
		t = t.withShare(testShare)    // failed preflights are repeated meanwhile
	}
	t.asking.Lock()
	defer t.asking.Unlock()
	answered := t.reaches(ctx, &k.gateway, tries, answerWithin)
	if ctx.Err() != nil {
		return
	}
	t.learn(func(now *knowledge) {
		if answered && now.gateway.Addr == k.gateway.Addr {
			now.gateway.mac = k.gateway.mac
		}
	})
	t.cfg.Keeper.ReportGateway(!answered)
}
