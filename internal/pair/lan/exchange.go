package lan

// This file sends and receives the advertisements of the loop.

// listenForPackets opens the sockets that see every packet, which an owner with a healthy peer is spared.
func (l *loop) listenForPackets(it iteration) {
	for _, link := range it.links {
		l.debug("cannot listen for advertisements", l.wire.listenAtStation(link))
	}
	if g := it.known.gateway; g.Addr.IsValid() {
		_, err := l.wire.listen(g.Link, packetsOf(g.Addr))
		l.debug("cannot listen for advertisements", err)
	}
}

// receive reads the advertisements, and reports whether one wants a reply.
func (l *loop) receive(it iteration) (replies bool) {
	l.wire.drain(func(key socketKey, frame []byte) {
		payload, via := unwrap(frame, key.kind)
		a, ok := openAdvert(payload, l.cfg.Keeper.AdvertKeys(), it.status.Pair.Nodes)
		sender := senderOf(frame).String()
		reflected := a.has(fromLower) == it.lower()
		if !ok || reflected {
			return
		}
		if l.hear(it.now, a) {
			l.process = it.status.PeerProcess
			replies = replies || a.has(wantsReply)
		}
		switch via {
		case byBroadcast:
			l.macs[key.link] = sender
		case byUnicast:
			l.macs[key.link], l.unicastAt = sender, it.now
		case byGateway:
			l.learn(func(k *knowledge) { k.routedAt = it.now })
		}
	}, Direct, IPv4, IPv6)
	return replies
}

// needsUnicast is false in the routine test of a LAN that passes the other paths. A firewall might log each unicast.
func (l *loop) needsUnicast(it iteration) bool {
	var (
		unanswered   = l.saidAt > l.ackedAt && it.now-l.saidAt >= testPause/2
		newPeer      = l.process != it.status.PeerProcess
		repliesToOne = l.unicastAt == it.now
	)
	return l.loss != nil || unanswered || newPeer || repliesToOne
}

// advertise sends an advertisement on every path. An error changes nothing: the probes remain.
func (l *loop) advertise(it iteration, entries map[uint32]entry, ask bool) {
	f := named | flagIf(it.lower(), fromLower) | flagIf(ask, wantsReply) | flagIf(it.overdue, overdue) | flagIf(it.status.Own.Stopping, stopping)
	if l.loss != nil {
		f |= l.loss.reach.flags(it.now, it.timing)
	}
	a := l.send(it.now, advert{flags: f, entries: entries})
	unicast := l.needsUnicast(it)
	l.said = a
	if ask {
		l.saidAt = it.now
	}
	payload := a.seal(l.cfg.Keeper.AdvertKeys()[0], it.status.Pair.Nodes)
	for _, link := range it.links {
		l.debug("cannot advertise", l.wire.broadcast(link, payload))
		if unicast {
			l.debug("cannot advertise", l.wire.unicast(link, it.known.stations.of(it.status.PeerID, link), payload))
		}
	}
	gateway := l.Gateway()
	peer := l.routedAddrOf(it.status.PeerID, gateway, it.known.peer)
	l.debug("cannot advertise through the gateway", l.wire.route(gateway, peer, payload))
}
