package lan

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// patrolIdle is how often a node checks whether it has to patrol.
	patrolIdle = 2 * time.Second
	// answerWithin is how long a patrol waits for the gateway. Three questions outlast a rate limit of five a second.
	answerWithin = 80 * time.Millisecond
)

// A Suspicion is what a standby tells an owner that does not answer its probes for Addr.
type Suspicion struct {
	Addr netip.Addr `json:"addr"`
	// Connected means that the gateway on that link has answered the standby.
	Connected bool `json:"connected"`
}

// A patrol probes the owners whose heartbeats use another link than their clients, in a cluster of
// any size. An owner's kernel answers, so its daemon stays idle.
type patrol struct {
	*test
	// missed means that the last round got no answer. The next sends fewer frames.
	missed bool
}

func (w *Watcher) keepPatrolling(ctx context.Context) {
	p := patrol{test: w.newTest().withShare(patrolShare)}
	defer p.wire.close()
	for timer := time.NewTimer(0); ctx.Err() == nil; p.wire.sweep(w.cfg.Now()) {
		var roused chan struct{}
		if pause := p.round(ctx); pause != 0 {
			timer.Reset(pause)
		} else {
			roused = w.roused
			timer.Reset(wait.UntilAligned(patrolIdle))
		}
		select {
		case <-timer.C:
		case <-roused:
			_ = wait.Sleep(ctx, answerWithin) // until the new leader is known
		case <-ctx.Done():
		}
	}
}

// round probes the leader of one group, and returns the time until the next round or 0.
func (p *patrol) round(ctx context.Context) time.Duration {
	if addr := p.knowledge().unreached; addr.IsValid() {
		regainedGateway := p.withShare(pollShare).checkReach(ctx, addr, 1, true)
		if !regainedGateway {
			return slowAsk - answerWithin
		}
	}
	s, known := p.cfg.Keeper.Status(), p.cfg.Node.LastKnownState()
	peerFailedTest := s.Peer.Preflight.Silent && s.Peer.Preflight.Fault != "" // a poll alone moves nothing
	suspected := peerFailedTest && !s.Own.Preflight.Silent
	l, linkDown := p.pickLeader(known.Tiebreak.Gateway, suspected)
	if linkDown {
		return slowAsk // nothing rouses the patrol when a link returns
	}
	if l != nil {
		p.checkLeader(ctx, l, suspected)
		standbys := len(known.Nodes) - 1
		return max(l.view.Promise, slowAsk) * time.Duration(standbys)
	}
	p.missed = false
	if justStarted := p.cfg.Now()-p.started < patrolIdle; s.Active && justStarted {
		return answerWithin // nothing rouses the patrol when a new process has read its addresses
	}
	return 0
}

// A leader is that of one group, with the address at which the patrol probes it, and the gateway on that link.
type leader struct {
	group   pair.Group
	view    pair.View
	target  Target
	gateway Gateway
}

// pickLeader returns a random leader that this node follows and must probe, or nil. setting names the gateway.
// The heartbeats watch their own link, so that link counts only if the leader is suspected, or if they take a detour.
func (p *patrol) pickLeader(setting string, suspected bool) (_ *leader, linkDown bool) {
	for id, g := range p.cfg.Keeper.Vote().Groups() {
		v, owner := g.View(), p.cfg.Owner(id)
		follows := !v.Leading && !v.OnLAN && !v.Quiet()
		if !follows || owner == nil {
			continue
		}
		targets := perLink(owner.Targets())
		if !suspected && p.cfg.Node.Detour(v.Leader) == "" {
			targets = slices.DeleteFunc(targets, func(t Target) bool { return p.cfg.onLink(t.Link, p.addrOf(v.Leader)) })
		}
		gateway, err := p.cfg.gatewayOf(setting, targets)
		if errors.Is(err, errDown) {
			return nil, true
		}
		if hasGateway := err == nil && gateway.Addr.IsValid(); hasGateway && p.cfg.Obstacle() == nil {
			at := slices.IndexFunc(targets, func(t Target) bool { return t.Link == gateway.Link })
			return &leader{group: g, view: v, target: targets[at], gateway: gateway}, false
		}
	}
	return nil, false
}

// checkLeader probes a leader. If that is suspected or does not answer, both nodes ask the gateway, which
// shows the node with the faulty port.
func (p *patrol) checkLeader(ctx context.Context, l *leader, suspected bool) {
	tries := 2
	if p.missed {
		tries = 1
	}
	p.missed = true
	if !suspected {
		p.missed = !p.answered(ctx, l.target, tries, l.view.Promise/15)
	}
	if !p.missed || l.group.View().Quiet() { // the loop handles a leader without heartbeats
		return
	}
	answersThisNode := p.reaches(ctx, &l.gateway, tries, answerWithin*2/3)
	var answersLeader bool
	err := p.call(ctx, l.view.Leader, PathSuspect, Suspicion{Addr: l.target.Addr, Connected: answersThisNode}, &answersLeader)
	p.debug("cannot ask the owner to test its gateway", err)
	if answersLeader && !answersThisNode {
		p.checkReach(ctx, l.target.Addr, testTries, true)
	}
}

// answered is false if no other node answers a probe for an address. Proxy ARP and third machines do not count.
func (t *test) answered(ctx context.Context, target Target, tries int, within time.Duration) bool {
	k := t.knowledge()
	knowsPeer := t.cfg.Keeper.Status().Active && k.peer.MACs != nil
	answers := func(f neighborFrame) bool {
		stranger := knowsPeer && !f.shared && !slices.Contains(k.peer.MACs, f.mac)
		fromMember := !f.own && !stranger && f.mac != k.gateway.mac.String()
		return f.of(target) && !f.probe && fromMember
	}
	for t.wire.neighborFrames(); tries > 0; tries-- {
		untested := t.await(ctx) != nil || t.wire.probe(target) != nil || wait.Sleep(ctx, within) != nil
		if untested || slices.ContainsFunc(t.wire.neighborFrames(), answers) {
			return true
		}
	}
	return false
}

// Suspect is called by a node that gets no answer from this one. It reports whether the gateway answers here.
func (w *Watcher) Suspect(ctx context.Context, in Suspicion) (reached bool, _ error) {
	t := w.newTest().withShare(patrolShare)
	defer t.wire.close()
	tries := 1
	if in.Connected {
		tries = testTries // a wrong result would move the addresses
	}
	return !w.knowledge().unreached.IsValid() && t.checkReach(ctx, in.Addr, tries, in.Connected), nil
}

// checkReach reports whether the gateway answers on the link of addr. If it does not, and has answered
// another node, the addresses on that link count as missing.
func (t *test) checkReach(ctx context.Context, addr netip.Addr, tries int, answersOthers bool) bool {
	// The patrol and a peer may suspect the same port, and the budget has room for one test.
	before := t.knowledge().unreached
	t.checking <- struct{}{}
	defer func() { <-t.checking }()
	if now := t.knowledge().unreached; now != before {
		return !now.IsValid()
	}
	g, err := t.cfg.gatewayOf(t.cfg.Node.LastKnownState().Tiebreak.Gateway, slices.DeleteFunc(t.targets(), func(o Target) bool { return o.Addr != addr }))
	reached := err == nil && (t.cfg.Waived() || t.reaches(ctx, &g, tries, answerWithin))
	untested := err != nil || ctx.Err() != nil
	if reached || untested || !answersOthers {
		addr = netip.Addr{}
	}
	t.setUnreached(addr, g)
	return reached
}

// setUnreached makes the addresses on the gateway's link count as missing, until the gateway
// answers there. addr is one of them, or zero to end that.
func (w *Watcher) setUnreached(addr netip.Addr, g Gateway) {
	if w.knowledge().unreached == addr {
		return
	}
	why := map[netip.Addr]string{}
	for _, o := range w.targets() {
		if addr.IsValid() && o.Link == g.Link {
			why[o.Addr] = fmt.Sprintf("the gateway %s has answered another node, but does not answer this one on %s", g.Addr, g.Link)
		}
	}
	w.learn(func(k *knowledge) { k.unreached = addr })
	w.cfg.Unreached(why)
	wait.Notify(w.roused)
}
