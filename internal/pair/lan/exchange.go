package lan

import "slices"

// This file sends and receives the advertisements of the loop.

// listenForPackets opens the sockets that see every packet, which an owner with a healthy peer is spared.
func (l *loop) listenForPackets(r round) {
	for _, link := range r.links {
		l.debug("cannot listen for advertisements", l.wire.listenAtStation(link))
	}
	if g := r.known.gateway; g.Addr.IsValid() {
		_, err := l.wire.listen(g.Link, packetsOf(g.Addr))
		l.debug("cannot listen for advertisements", err)
	}
}

// receive reads the advertisements, and reports whether one wants a reply.
func (l *loop) receive(r round) (replies bool) {
	l.wire.drain(func(key socketKey, frame []byte) {
		payload, via := unwrap(frame, key.kind)
		a, ok := openAdvert(payload, l.cfg.Keeper.AdvertKeys(), r.status.Pair.Nodes)
		sender := senderOf(frame).String()
		reflected := a.has(fromLower) == r.lower()
		// An older version names no pair, so only the sender of its broadcast tells it from another pair.
		stranger := r.known.peer.MACs != nil && !slices.Contains(r.known.peer.MACs, sender)
		foreign := !a.has(named) && via == byBroadcast && stranger
		if !ok || reflected || foreign {
			return
		}
		if l.hear(r.now, a) {
			l.process = r.status.PeerProcess
			replies = replies || a.has(wantsReply)
		}
		switch via {
		case byBroadcast:
			l.macs[key.link] = sender
		case byUnicast:
			l.macs[key.link], l.unicastAt = sender, r.now
		case byGateway:
			l.learn(func(k *knowledge) { k.routedAt = r.now })
		}
	}, Direct, IPv4, IPv6)
	return replies
}

// needsUnicast is false in the routine test of a LAN that passes the other paths. A firewall might log each unicast.
func (l *loop) needsUnicast(r round) bool {
	var (
		unanswered   = l.saidAt > l.ackedAt && r.now-l.saidAt >= testPause/2
		newPeer      = l.process != r.status.PeerProcess
		repliesToOne = l.unicastAt == r.now
	)
	return l.episode != nil || unanswered || newPeer || repliesToOne
}

// advertise sends an advertisement on every path. An error changes nothing: the probes remain.
func (l *loop) advertise(r round, posts map[uint32]post, ask bool) {
	f := named | flagIf(r.lower(), fromLower) | flagIf(ask, wantsReply) | flagIf(r.overdue, overdue) | flagIf(r.status.Own.Stopping, stopping)
	if l.episode != nil {
		f |= l.episode.reach.flags(r.now, r.timing)
	}
	a := l.send(r.now, advert{flags: f, posts: posts})
	unicast := l.needsUnicast(r)
	l.said = a
	if ask {
		l.saidAt = r.now
	}
	payload := a.seal(l.cfg.Keeper.AdvertKeys()[0], r.status.Pair.Nodes)
	for _, link := range r.links {
		l.debug("cannot advertise", l.wire.broadcast(link, payload))
		if unicast {
			l.debug("cannot advertise", l.wire.unicast(link, r.known.stations.of(r.status.PeerID, link), payload))
		}
	}
	gateway := l.Gateway()
	peer := l.routedAddrOf(r.status.PeerID, gateway, r.known.peer)
	l.debug("cannot advertise through the gateway", l.wire.route(gateway, peer, payload))
}
