package lan

import (
	"math"
	"slices"
	"time"
)

// This file gathers the inputs of the rules. It sends no frame and changes no state.

// commonInput returns what holds for all groups.
func (l *loop) commonInput(it iteration) input {
	gateway := l.loss.reach.flags(it.now, it.timing)
	return input{timing: it.timing, now: it.now, lower: it.lower(), connected: gateway.has(connected), peerState: l.peerState(it)}
}

func (l *loop) carrierFacts(it iteration) carrierFacts {
	gateway, own, peer := it.known.gateway, it.status.Own, it.status.Peer
	return carrierFacts{
		hasCarrier:      len(it.links) > 0,
		noGateway:       gateway.Link != "" && !gateway.Addr.IsValid(),
		waived:          l.cfg.Waived(),
		peerGone:        l.loss.deadTimer.gone,
		notes:           notes{peerStops: peer.Stopping, missesGateway: own.Preflight.Silent, peerMissesGateway: peer.Preflight.Silent},
		advertised:      l.heardAt > l.loss.began,
		peer:            l.peer.flags,
		gatewayAnswered: l.loss.reach.answered != 0,
		cutOff:          l.loss.isCutOff(it),
	}
}

// peerSeenAt returns when the peer last showed that it could take over. That restarts the deadTimer.
func (l *loop) peerSeenAt(it iteration, peer peerState) time.Duration {
	noCarrier, someHeartbeats := len(it.links) == 0, it.quiet() < len(it.groups)
	switch {
	case noCarrier, someHeartbeats: // without a carrier this node learns nothing
		return it.now
	case peer.credible:
		return max(l.loss.began, l.heardAt)
	}
	return l.loss.began
}

// peerState returns what this node knows about its peer in all groups.
func (l *loop) peerState(it iteration) peerState {
	mutual := it.recent(it.now, l.ackedAt)
	return peerState{
		heardAt:    l.heardAt,
		mutual:     mutual,
		credible:   mutual || l.hearsPeer(it) && l.peer.has(connected),
		stranded:   l.peer.has(cutOff) && l.cfg.onLink(it.known.gateway.Link, l.addrOf(it.status.PeerID)),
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

// unreachedTargets returns a group's addresses on the gateway's link, if the gateway answers the peer and not this node.
func (l *loop) unreachedTargets(it iteration, g watched) []Target {
	peerListsGroup := l.hearsPeer(it) && l.peer.entries[keyOf(g.id)].state != unknown
	onlyPeerHasGateway := l.peer.has(justAnswered) && l.loss.staysCutOff(it)
	if !peerListsGroup || !onlyPeerHasGateway {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(g.targets), func(t Target) bool { return t.Link != it.known.gateway.Link })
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
	switch {
	case !in.mutual || in.leased:
	case v.Retired:
		in.own.priority = 0 // it would otherwise take back the group that it has tried to give up
	case role.Lapsed:
		in.own.priority = math.MaxUint16 // it still has the connections, so a peer that has just returned waits
	}
	in.answers = role.Answers || role.Owning
	// A group without addresses needs a lease only on its leader, which would otherwise step down.
	needsLease := len(g.targets) > 0 || v.Leading && !v.Serves
	missesOwner := v.Quiet() || v.Bound <= 0
	mayTake := missesOwner && needsLease && !it.hindered
	in.fit = role.Fit && (in.leased || mayTake)
	in.able = len(g.targets) > 0 && !it.hindered
	if l.hearsPeer(it) {
		in.peer = l.peer.entries[keyOf(g.id)]
	}
	in.own.missing += len(l.unreachedTargets(it, g)) // reaching the clients is part of being fit
	for _, t := range g.targets {
		for _, f := range seen {
			if f.of(t) && in.heeds(f) && l.mayBePeer(it, f) {
				in.claimed, in.probed = in.claimed || !f.probe, in.probed || f.probe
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
