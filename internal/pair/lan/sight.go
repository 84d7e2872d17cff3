package lan

import (
	"net/netip"
	"slices"
	"time"
)

// This file gathers the inputs of the rules.

// assess returns what holds for all groups, and whether a carrier is evidence enough.
func (l *loop) assess(r round) (s sight, carrierSuffices bool) {
	e, gateway := l.episode, r.known.gateway
	if mac := l.wire.gatewayAnswer(gateway); mac != nil {
		e.reach = e.reach.answer(r.now, r.timing)
		l.learn(func(k *knowledge) { k.gateway.mac = mac })
		l.setUnreached(netip.Addr{}, gateway)
	}
	s = sight{timing: r.timing, now: r.now, lower: r.lower(), connected: e.reach.flags(r.now, r.timing).has(connected), rival: l.rival(r)}
	seen := e.began // when the peer last showed that it could take over
	if s.credible {
		seen = max(seen, l.heardAt)
	}
	if len(r.links) == 0 || r.quiet() < len(r.groups) {
		seen = r.now // without a carrier this node learns nothing
	}
	e.solitude = e.solitude.step(seen, e.reach, r.timing)
	peerStops := r.status.Peer.Stopping
	bothMissGateway := r.status.Own.Preflight.Silent && r.status.Peer.Preflight.Silent
	if l.heardAt > e.began { // an advertisement is newer than the notes
		peerStops = l.peer.has(stopping)
		answeredNeither := e.reach.answered == 0 && !l.peer.has(connected|justAnswered)
		bothMissGateway = bothMissGateway && answeredNeither || l.peer.has(cutOff) && e.isCutOff(r)
	}
	excused := peerStops || bothMissGateway
	noArbiter := gateway.Link != "" && !gateway.Addr.IsValid() || l.cfg.Waived()
	return s, (noArbiter || excused || e.solitude.gone) && len(r.links) > 0
}

// rival returns what this node knows about its peer in all groups.
func (l *loop) rival(r round) rival {
	mutual := r.recent(r.now, l.ackedAt)
	return rival{
		heardAt:    l.heardAt,
		mutual:     mutual,
		credible:   mutual || l.hearsPeer(r) && l.peer.has(connected),
		stranded:   l.peer.has(cutOff) && l.cfg.onLink(r.known.gateway.Link, l.addrOf(r.status.PeerID)),
		legacy:     r.known.peer.MACs != nil && !r.known.peer.Advertises && !l.hearsPeer(r),
		advertises: l.heardAt != 0 && r.now-l.heardAt < provenFor && l.process == r.status.PeerProcess,
	}
}

// ackFor returns when this node sent an advertisement that the peer has acknowledged without wanting
// the group, or 0. The peer waits a timeout after it, as after a heartbeat. It does not after that of a test.
func (l *loop) ackFor(g watched) time.Duration {
	ofATest, peerWants := l.ackedAt < l.episode.began, l.peer.posts[keyOf(g.id)].stance >= taking
	if ofATest || peerWants {
		return 0
	}
	return l.ackedAt
}

func (l *loop) evidenceFor(g watched) time.Duration {
	return max(l.episode.reach.answered, l.ackFor(g))
}

// sightOf completes the sight of one group.
func (l *loop) sightOf(r round, g watched, s sight, seen []sighting) sight {
	v, role := g.view, g.owner.Role()
	s.leased, s.alone = v.Backed || v.OnLAN, !v.Backed
	s.bound, s.contested = v.Bound, v.Contested
	s.silent = max(r.now-v.Silence, l.wire.since)
	s.reconnected = l.episode.reach.since
	s.eligible, s.barred, s.preempts = role.Fit, role.Barred, role.Preempts
	s.unplugged = slices.ContainsFunc(g.targets, func(t Target) bool { return !slices.Contains(r.links, t.Link) })
	s.own = post{missing: role.Missing, priority: role.Priority}
	if v.Retired && s.mutual && !s.leased {
		s.own.priority = 0 // it would otherwise take back the group that it has tried to give up
	}
	// Only answers hold back a peer that knows no advertisements.
	mustAnswer := s.legacy && len(g.targets) > 0
	s.answers = role.Answers || role.Owning && !mustAnswer
	// A group without addresses needs a lease only on its leader, which would otherwise step down.
	needsLease := len(g.targets) > 0 || v.Leading && !v.Serves
	missesOwner := v.Quiet() || v.Bound <= 0
	mayTake := missesOwner && needsLease && !r.hindered
	s.fit = role.Fit && (s.leased || mayTake)
	s.able = len(g.targets) > 0 && !r.hindered
	if l.hearsPeer(r) {
		s.peer = l.peer.posts[keyOf(g.id)]
	}
	// Reaching the clients is part of being fit.
	behind := s.peer.stance != unknown && l.peer.has(justAnswered) && l.episode.staysCutOff(r)
	for _, t := range g.targets {
		if behind && t.Link == r.known.gateway.Link {
			s.own.missing++
			if !l.cfg.onLink(t.Link, l.addrOf(r.status.PeerID)) && !l.knowledge().unreached.IsValid() {
				l.setUnreached(t.Addr, r.known.gateway) // heartbeats may return without that link, and the peer must not hand back
			}
		}
		if slices.Contains(r.links, t.Link) {
			_, err := l.wire.listen(t.Link, Tap)
			l.debug("cannot listen for probes", err)
		}
		for _, f := range seen {
			if f.of(t) && s.heeds(f) && l.mayBePeer(r, f) {
				s.claimed, s.probed = s.claimed || !f.probe, s.probed || f.probe
				s.wanted = s.wanted || f.probe && !g.owner.Answers(t.Addr)
			}
		}
	}
	return s
}

// heeds reports whether a frame can be a probe or an answer of the peer.
func (s sight) heeds(f sighting) bool {
	// A node without a lease claims nothing, so such a claim is the peer's, even from a shared virtual MAC.
	othersClaim := !f.probe && !s.leased
	// Like its advertisement, an announcement does not show that the peer receives.
	announcement := othersClaim && f.unasked && s.peer.stance == serving
	return !announcement && (!f.own || othersClaim)
}

// mayBePeer is false for a third machine, which must not keep the pair from serving.
func (l *loop) mayBePeer(r round, f sighting) bool {
	unknown := r.known.peer.MACs == nil && l.macs[f.link] == ""
	isPeer := f.mac == l.macs[f.link] || slices.Contains(r.known.peer.MACs, f.mac)
	couldBePeer := (f.shared || unknown) && f.mac != r.known.gateway.mac.String()
	return isPeer || couldBePeer
}
