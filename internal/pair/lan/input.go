package lan

import (
	"net/netip"
	"slices"
	"time"
)

// This file gathers the inputs of the rules.

// assess returns what holds for all groups, and whether a carrier is evidence enough.
func (l *loop) assess(it iteration) (in input, carrierSuffices bool) {
	loss, gateway := l.loss, it.known.gateway
	if mac := l.wire.gatewayAnswer(gateway); mac != nil {
		loss.reach = loss.reach.answer(it.now, it.timing)
		l.learn(func(k *knowledge) { k.gateway.mac = mac })
		l.setUnreached(netip.Addr{}, gateway)
	}
	in = input{timing: it.timing, now: it.now, lower: it.lower(), connected: loss.reach.flags(it.now, it.timing).has(connected), peerState: l.peerState(it)}
	seen := loss.began // when the peer last showed that it could take over
	if in.credible {
		seen = max(seen, l.heardAt)
	}
	if len(it.links) == 0 || it.quiet() < len(it.groups) {
		seen = it.now // without a carrier this node learns nothing
	}
	loss.deadTimer = loss.deadTimer.step(seen, loss.reach, it.timing)
	peerStops := it.status.Peer.Stopping
	bothMissGateway := it.status.Own.Preflight.Silent && it.status.Peer.Preflight.Silent
	if l.heardAt > loss.began { // an advertisement is newer than the notes
		peerStops = l.peer.has(stopping)
		answeredNeither := loss.reach.answered == 0 && !l.peer.has(connected|justAnswered)
		bothMissGateway = bothMissGateway && answeredNeither || l.peer.has(cutOff) && loss.isCutOff(it)
	}
	excused := peerStops || bothMissGateway
	noArbiter := gateway.Link != "" && !gateway.Addr.IsValid() || l.cfg.Waived()
	return in, (noArbiter || excused || loss.deadTimer.gone) && len(it.links) > 0
}

// peerState returns what this node knows about its peer in all groups.
func (l *loop) peerState(it iteration) peerState {
	mutual := it.recent(it.now, l.ackedAt)
	return peerState{
		heardAt:    l.heardAt,
		mutual:     mutual,
		credible:   mutual || l.hearsPeer(it) && l.peer.has(connected),
		stranded:   l.peer.has(cutOff) && l.cfg.onLink(it.known.gateway.Link, l.addrOf(it.status.PeerID)),
		legacy:     it.known.peer.MACs != nil && !it.known.peer.Advertises && !l.hearsPeer(it),
		advertises: l.heardAt != 0 && it.now-l.heardAt < provenFor && l.process == it.status.PeerProcess,
	}
}

// ackFor returns when this node sent an advertisement that the peer has acknowledged without wanting
// the group, or 0. The peer waits a timeout after it, as after a heartbeat. It does not after that of a test.
func (l *loop) ackFor(g watched) time.Duration {
	ofATest, peerWants := l.ackedAt < l.loss.began, l.peer.entries[keyOf(g.id)].state >= taking
	if ofATest || peerWants {
		return 0
	}
	return l.ackedAt
}

func (l *loop) evidenceFor(g watched) time.Duration {
	return max(l.loss.reach.answered, l.ackFor(g))
}

// inputOf completes the input of one group.
func (l *loop) inputOf(it iteration, g watched, in input, seen []neighborFrame) input {
	v, role := g.view, g.owner.Role()
	in.leased, in.alone = v.Backed || v.OnLAN, !v.Backed
	in.bound, in.contested = v.Bound, v.Contested
	in.silent = max(it.now-v.Silence, l.wire.since)
	in.reconnected = l.loss.reach.since
	in.eligible, in.barred, in.preempts = role.Fit, role.Barred, role.Preempts
	in.unplugged = slices.ContainsFunc(g.targets, func(t Target) bool { return !slices.Contains(it.links, t.Link) })
	in.own = entry{missing: role.Missing, priority: role.Priority}
	if v.Retired && in.mutual && !in.leased {
		in.own.priority = 0 // it would otherwise take back the group that it has tried to give up
	}
	// Only answers hold back a peer that knows no advertisements.
	mustAnswer := in.legacy && len(g.targets) > 0
	in.answers = role.Answers || role.Owning && !mustAnswer
	// A group without addresses needs a lease only on its leader, which would otherwise step down.
	needsLease := len(g.targets) > 0 || v.Leading && !v.Serves
	missesOwner := v.Quiet() || v.Bound <= 0
	mayTake := missesOwner && needsLease && !it.hindered
	in.fit = role.Fit && (in.leased || mayTake)
	in.able = len(g.targets) > 0 && !it.hindered
	if l.hearsPeer(it) {
		in.peer = l.peer.entries[keyOf(g.id)]
	}
	// Reaching the clients is part of being fit.
	behind := in.peer.state != unknown && l.peer.has(justAnswered) && l.loss.staysCutOff(it)
	for _, t := range g.targets {
		if behind && t.Link == it.known.gateway.Link {
			in.own.missing++
			if !l.cfg.onLink(t.Link, l.addrOf(it.status.PeerID)) && !l.knowledge().unreached.IsValid() {
				l.setUnreached(t.Addr, it.known.gateway) // heartbeats may return without that link, and the peer must not hand back
			}
		}
		if slices.Contains(it.links, t.Link) {
			_, err := l.wire.listen(t.Link, Tap)
			l.debug("cannot listen for probes", err)
		}
		for _, f := range seen {
			if f.of(t) && in.heeds(f) && l.mayBePeer(it, f) {
				in.claimed, in.probed = in.claimed || !f.probe, in.probed || f.probe
				in.wanted = in.wanted || f.probe && !g.owner.Answers(t.Addr)
			}
		}
	}
	return in
}

// heeds reports whether a frame can be a probe or an answer of the peer.
func (in input) heeds(f neighborFrame) bool {
	// A node without a lease claims nothing, so such a claim is the peer's, even from a shared virtual MAC.
	othersClaim := !f.probe && !in.leased
	// Like its advertisement, an announcement does not show that the peer receives.
	announcement := othersClaim && f.unasked && in.peer.state == serving
	return !announcement && (!f.own || othersClaim)
}

// mayBePeer is false for a third machine, which must not keep the pair from serving.
func (l *loop) mayBePeer(it iteration, f neighborFrame) bool {
	unknown := it.known.peer.MACs == nil && l.macs[f.link] == ""
	isPeer := f.mac == l.macs[f.link] || slices.Contains(it.known.peer.MACs, f.mac)
	couldBePeer := (f.shared || unknown) && f.mac != it.known.gateway.mac.String()
	return isPeer || couldBePeer
}
