package lan

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

// patrolIdle is how often a node checks whether it has to patrol, and how long it pauses after a finding.
const patrolIdle = 2 * time.Second

// keepPatrolling probes the owners whose heartbeats use another link than their clients, in a
// cluster of any size. An owner's kernel answers, so its daemon stays idle.
func (w *Watcher) keepPatrolling(ctx context.Context) {
	t := w.newTest()
	defer t.wire.close()
	for pause := patrolIdle; wait.Sleep(ctx, pause) == nil; t.wire.sweep(w.cfg.Now()) {
		if unreached := w.knowledge().unreached; unreached.IsValid() {
			pause = idleAsk
			t.checkReach(ctx, unreached)
		} else if pause = t.patrol(ctx); pause == 0 {
			pause = wait.UntilAligned(patrolIdle)
		}
	}
}

// patrol probes the leader of one group, and returns the time until the next probe or 0. If only
// the gateway answers, that leader is asked to test its own link.
func (t *test) patrol(ctx context.Context) time.Duration {
	s, known := t.cfg.Keeper.Status(), t.cfg.Node.Known()
	suspected := s.Peer.Preflight.Silent && !s.Own.Preflight.Silent
	for id, g := range t.cfg.Keeper.Vote().Groups() { // in random order
		v, owner := g.View(), t.cfg.Owner(id)
		if v.Leading || v.OnLAN || v.Quiet() || owner == nil {
			continue
		}
		targets := slices.DeleteFunc(perLink(owner.Targets()), func(o Target) bool { return !suspected && t.cfg.onLink(o.Link, t.addrOf(v.Leader)) })
		gateway, err := t.cfg.gatewayOf(known.Tiebreak.Gateway, targets)
		if err != nil || !gateway.Addr.IsValid() || t.cfg.Obstacle() != nil {
			continue
		}
		target := targets[slices.IndexFunc(targets, func(o Target) bool { return o.Link == gateway.Link })]
		t.wire.sightings()
		for try := 0; try < testTries && !suspected; try++ {
			if t.await(ctx) != nil || t.wire.probe(target) != nil || wait.Sleep(ctx, v.Promise/15) != nil ||
				slices.ContainsFunc(t.wire.sightings(), func(f sighting) bool { return f.of(target) && !f.probe && !f.own }) {
				return max(v.Promise, slowAsk) * time.Duration(len(known.Nodes)-1)
			}
		}
		if t.askGateway(ctx, &gateway, 1, v.Promise/15) > 0 {
			t.debug("cannot ask the owner to test its gateway", t.call(ctx, v.Leader, PathSuspect, Request{target.Addr}, nil))
		}
		break
	}
	return 0
}

// Suspect is called by a node that reaches the gateway on the link of an address, and doubts that
// this node does.
func (w *Watcher) Suspect(ctx context.Context, in Request) (struct{}, error) {
	t := w.newTest()
	defer t.wire.close()
	t.checkReach(ctx, in.Addr)
	return struct{}{}, nil
}

// checkReach makes the addresses on the link of addr count as missing, unless the gateway answers there.
func (t *test) checkReach(ctx context.Context, addr netip.Addr) {
	all, why := t.targets(), map[netip.Addr]string{}
	g, err := t.cfg.gatewayOf(t.cfg.Node.Known().Tiebreak.Gateway, slices.DeleteFunc(slices.Clone(all), func(o Target) bool { return o.Addr != addr }))
	every := t.cfg.Keeper.Vote().Groups()[state.DefaultGroup].View().Promise / 6
	if err != nil || t.askGateway(ctx, &g, 1, every) > 0 || ctx.Err() != nil {
		all, addr = nil, netip.Addr{}
	}
	for _, o := range all {
		if o.Link == g.Link {
			why[o.Addr] = fmt.Sprintf("the gateway %s has answered another node, but does not answer this one on %s", g.Addr, g.Link)
		}
	}
	t.learn(func(k *knowledge) { k.unreached = addr })
	t.cfg.Unreached(why)
}
