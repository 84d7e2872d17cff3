package lan

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

// provenFor is how long an advertisement of the peer shows that its next ones will arrive.
const provenFor = 3 * pair.PreflightEvery

// A loop applies the rules. It runs only when something happens, or while heartbeats are overdue.
type loop struct {
	*Watcher
	wire *wire
	dialogue
	// process is the peer's process when it was last heard. macs has its hardware address on each link.
	process string
	macs    map[string]string
	// said is this node's last advertisement, sent at saidAt.
	said   advert
	saidAt time.Duration
	// unicastAt is when a unicast of the peer last arrived.
	unicastAt time.Duration
	// peerStops is whether the peer had said that it stops, at the last iteration.
	peerStops bool
	// loss is nil while the pair is well.
	loss *heartbeatLoss
}

// A heartbeatLoss lasts while either node misses the other's heartbeats.
type heartbeatLoss struct {
	began     time.Duration
	reach     reach
	deadTimer deadTimer
	contests  map[string]contest
	turn      int // of sample
	// peerCutOff is the flag in the peer's last advertisement, and peerRegainedAt when it was last cleared.
	peerCutOff     bool
	peerRegainedAt time.Duration
	// last is the previous iteration, or zero.
	last iteration
}

// An iteration is what the loop reads before it applies the rules.
type iteration struct {
	timing
	now    time.Duration
	status pair.Status
	known  knowledge
	groups []watched
	// links have addresses and a carrier.
	links []string
	// plugged means that the link of the gateway has a carrier.
	plugged bool
	// overdue means that some group misses its heartbeats, or stands in.
	overdue bool
	// hindered means that Hindrance forbids standing in. It is read only in a heartbeatLoss.
	hindered bool
}

// quiet counts the groups that miss their heartbeats.
func (it iteration) quiet() (n int) {
	for _, g := range it.groups {
		if g.view.Quiet() {
			n++
		}
	}
	return n
}

func (it iteration) lower() bool { return it.status.Pair.Nodes[1] == it.status.PeerID }

// A watched is a group that has the third voter.
type watched struct {
	id      string
	group   pair.Group
	view    pair.View
	owner   Owner
	targets []Target
}

func (g watched) isStandby() bool { return len(g.targets) > 0 && !g.view.Backed }

// hearsPeer reports whether the peer's last advertisement is recent.
func (l *loop) hearsPeer(it iteration) bool { return it.recent(it.now, l.heardAt) }

// isCutOff reports whether the gateway has not answered for a timeout.
func (loss *heartbeatLoss) isCutOff(it iteration) bool {
	return loss.reach.flags(it.now, it.timing).has(cutOff)
}

// staysCutOff also needs a question after the peer has regained the gateway. It may have returned for both nodes.
func (loss *heartbeatLoss) staysCutOff(it iteration) bool {
	return loss.isCutOff(it) && it.now-loss.peerRegainedAt >= it.pace/2
}

// gatewayIsSilent also believes the last test, until the gateway answers.
func (loss *heartbeatLoss) gatewayIsSilent(it iteration) bool {
	return loss.isCutOff(it) || loss.reach.answered == 0 && it.status.Own.Preflight.Silent
}

// step runs one iteration, and returns when the next is due. It reads the clock before the sockets,
// so a process that was paused knows of every frame up to that instant.
func (l *loop) step(hello bool) (due time.Duration) {
	it := l.survey()
	due = it.now + time.Hour
	replies := l.receive(it)
	l.heedStop(it)
	apart := it.overdue || l.peer.has(overdue) && l.hearsPeer(it)
	switch {
	case len(it.groups) > 0 && apart:
		due = l.contend(it, hello, replies)
	case it.promise != 0 && (hello || replies):
		l.advertise(it, nil, hello)
		fallthrough
	default:
		l.loss = nil
	}
	if l.wire.sweep(it.now) {
		due = min(due, it.now+linger)
	}
	l.learn(func(k *knowledge) {
		k.ackedAt = l.ackedAt
		k.apart = l.loss != nil
		k.silent = k.apart && l.loss.gatewayIsSilent(it)
		k.peerGone = k.apart && !k.silent && l.loss.deadTimer.gone
	})
	return due
}

// heedStop lets this node stand in for a peer that has released its addresses to stop, but still leads
// because its hand-over has failed. The refusal is short, so that the log can catch up afterwards.
func (l *loop) heedStop(it iteration) {
	stops := it.status.Peer.Stopping
	follows := func(g watched) bool { return len(g.targets) > 0 && !g.view.Leading }
	if stops && !l.peerStops && slices.ContainsFunc(it.groups, follows) {
		l.cfg.Keeper.Vote().Shun(it.now + 2*it.promise)
	}
	l.peerStops = stops
}

// survey reads the groups, and listens for advertisements. A standby must hear the very first one,
// because the owner renews its lease with it.
func (l *loop) survey() iteration {
	it := iteration{now: l.cfg.Now(), status: l.cfg.Keeper.Status(), known: l.knowledge()}
	_, down := l.cfg.link(it.known.gateway.Link)
	it.plugged = down == nil
	vote, standby := l.cfg.Keeper.Vote(), false
	grant := vote.Grant()
	for id, g := range vote.Groups() {
		w := watched{id: id, group: g, view: g.View(), owner: l.cfg.Owner(id)}
		if !grant.LAN || w.owner == nil {
			continue
		}
		w.targets, it.timing = w.owner.Targets(), timing{w.view.Promise, w.view.Pace}
		for _, t := range perLink(w.targets) {
			if _, err := l.wire.listen(t.Link, Direct); err == nil && !slices.Contains(it.links, t.Link) {
				it.links = append(it.links, t.Link)
			}
		}
		standby = standby || w.isStandby()
		// A process that has just started says nothing of a group. Its predecessor's lease may still run.
		if w.view.Voter == grant.Voter && !w.view.Blocked {
			it.groups = append(it.groups, w)
			it.overdue = it.overdue || w.view.Quiet() || w.view.OnLAN
		}
	}
	if standby || it.overdue {
		l.listenForPackets(it)
	}
	return it
}

// contend is the iteration during a heartbeatLoss. It reads the wire, applies the rules, advertises the result, and then changes the leases.
func (l *loop) contend(it iteration, hello, replies bool) (due time.Duration) {
	seen := l.wire.neighborFrames()
	if l.loss == nil {
		l.loss, seen = &heartbeatLoss{began: it.now, contests: map[string]contest{}}, nil
	}
	loss := l.loss
	l.noteChanges(it)
	l.readGatewayAnswer(it)
	common := l.commonInput(it)
	loss.deadTimer = loss.deadTimer.step(l.peerSeenAt(it, common.peerState), loss.reach, it.timing)
	carrier := l.carrierFacts(it)
	evidenceAt := func(g watched) time.Duration { return carrier.evidenceAt(it.now, loss.reach.answered, l.ackFor(g)) }
	it.hindered = l.Hindrance() != nil

	entries := map[uint32]entry{}
	// A peer that is cut off must soon learn whether this node has the gateway.
	urgent := l.peer.has(cutOff) && l.hearsPeer(it) && !loss.isCutOff(it)
	inputs, todo := make([]input, len(it.groups)), make([]actions, len(it.groups))
	for i, g := range it.groups {
		in := l.inputOf(it, g, common, seen)
		in.evidence = it.recent(it.now, evidenceAt(g))
		l.reportUnreached(it, g)
		l.listenForProbes(it, g)
		inputs[i], todo[i] = in, l.decide(it, g, in)
		l.reportPeer(it, g, in)
		entries[keyOf(g.id)] = entry{todo[i].state, in.own.missing, in.own.priority}
		needsGateway := !carrier.suffices() && it.now-l.ackFor(g) > it.pace*3/2
		urgent = urgent || todo[i].urgent && needsGateway
	}
	loss.reach.serving = slices.ContainsFunc(inputs, func(in input) bool { return in.leased && in.alone })

	asked := l.askGateway(it, urgent)
	if l.cfg.Now()-it.now > it.promise {
		return it.now // after such a pause, the entries would claim a lease that has ended
	}
	periodic := it.overdue && it.now-l.saidAt >= it.pace-it.tick()/2
	news := !maps.Equal(entries, l.said.entries) || slices.ContainsFunc(todo, actions.concernPeer)
	// A renewal counts from an advertisement, so each question comes with one.
	if ask := hello || periodic || news || asked; ask || replies {
		l.advertise(it, entries, ask)
	}
	for i, g := range it.groups {
		l.act(g, inputs[i], todo[i], min(evidenceAt(g), l.sentAt(l.seq)))
	}
	return l.nextDue(it, todo, urgent)
}

// noteChanges reacts to what differs from the last iteration.
func (l *loop) noteChanges(it iteration) {
	loss := l.loss
	if len(it.links) > len(loss.last.links) && it.known.gateway.Link == "" {
		wait.Notify(l.rewired) // a new process has just read its addresses, and only a preflight finds their gateway
	}
	if it.quiet() > loss.last.quiet() {
		it.groups[0].owner.Reconsider()
	}
	paused, replugged := it.now-loss.last.now > it.promise, it.plugged && !loss.last.plugged
	gatewayIsBack := loss.peerCutOff && l.peer.has(justAnswered) && loss.isCutOff(it)
	if gatewayIsBack {
		loss.peerRegainedAt = it.now
	}
	loss.peerCutOff = l.peer.has(cutOff)
	loss.reach = loss.reach.resume(paused, replugged || gatewayIsBack)
	loss.last = it
}

// readGatewayAnswer records an answer of the gateway, if one has arrived.
func (l *loop) readGatewayAnswer(it iteration) {
	mac := l.wire.gatewayAnswer(it.known.gateway)
	if mac == nil {
		return
	}
	l.loss.reach = l.loss.reach.answer(it.now, it.timing)
	l.learn(func(k *knowledge) { k.gateway.mac = mac })
	l.setUnreached(netip.Addr{}, it.known.gateway)
}

// reportUnreached keeps the addresses on the gateway's link missing after the heartbeatLoss. The heartbeats
// may return on another link, and the peer must not hand back.
func (l *loop) reportUnreached(it iteration, g watched) {
	for _, t := range l.unreachedTargets(it, g) {
		if !l.cfg.onLink(t.Link, l.addrOf(it.status.PeerID)) && !l.knowledge().unreached.IsValid() {
			l.setUnreached(t.Addr, it.known.gateway)
		}
	}
}

func (l *loop) listenForProbes(it iteration, g watched) {
	for _, t := range perLink(g.targets) {
		if slices.Contains(it.links, t.Link) {
			_, err := l.wire.listen(t.Link, Tap)
			l.debug("cannot listen for probes", err)
		}
	}
}

// reportPeer tells the Keeper that the LAN shows the peer, if it does.
func (l *loop) reportPeer(it iteration, g watched, in input) {
	claims := in.claimed && !in.leased
	advertises := l.hearsPeer(it) && !l.peer.has(stopping)
	if claims || advertises || in.probed {
		l.cfg.Keeper.Sight(g.id, claims || in.peer.state == serving)
	}
}

// nextDue returns when a group, an advertisement or the gateway needs the next iteration.
func (l *loop) nextDue(it iteration, todo []actions, urgent bool) time.Duration {
	due, reach := it.now+it.pace, l.loss.reach
	for _, do := range todo {
		if do.due > it.now {
			due = min(due, do.due)
		}
	}
	if it.overdue {
		due = min(due, l.saidAt+it.pace)
	}
	if awaitsAnswer := reach.pending != 0 && it.now-reach.asked < it.pace; awaitsAnswer {
		due = min(due, it.now+it.tick())
	} else if it.known.gateway.Addr.IsValid() {
		due = min(due, max(reach.due(it.timing, urgent), it.now+it.tick()))
	}
	return due
}

// decide runs the step of one group, and sends its probes.
func (l *loop) decide(it iteration, g watched, in input) actions {
	loss := l.loss
	c, do := loss.contests[g.id].step(in)
	if g.view.Backed && !g.view.Quiet() {
		// The peer is back, and the lease from the LAN runs out.
		c.pauseUntil, do = 0, actions{state: serving, announce: do.announce && g.view.OnLAN}
	}
	if do.probe && len(g.targets) > 0 {
		loss.turn++
		targets := sample(g.targets, loss.turn)
		// The announcements of several groups, or of three addresses, exceed the budget anyway.
		small := len(g.targets) < 3 && !slices.ContainsFunc(it.groups, func(o watched) bool { return o.id != g.id && len(o.targets) > 0 })
		share := needed
		if do.confirms {
			share = spareShare
		}
		if small && !l.afford(it, share) {
			targets = nil
		}
		for _, t := range targets {
			// A node serves nobody on a link that is down. Elsewhere silence proves nothing without a probe.
			if err := l.wire.probe(t); err != nil && !errors.Is(err, errDown) && !in.leased {
				l.debug("cannot probe for an address", err)
				c, do = pause(in), actions{state: idle}
			}
		}
	}
	loss.contests[g.id] = c
	return do
}

// act changes the lease of one group. from is where a new or renewed lease starts.
func (l *loop) act(g watched, in input, do actions, from time.Duration) {
	switch {
	case do.keep && from != 0:
		g.group.KeepOnLAN(from)
	case do.take && g.group.TakeOnLAN(from):
		l.loss.contests[g.id] = took(in)
		l.cfg.Log.Info("standing in for the peer, which neither advertises nor answers for the addresses", "group", g.id)
		wait.Notify(l.wake)
	case do.yield != "" && g.view.OnLAN:
		g.group.YieldOnLAN()
		l.cfg.Log.Warn("this node stops standing in", "group", g.id, "reason", do.yield, "hint", "repair the connection between the nodes")
		wait.Notify(l.wake)
	}
	if do.shun {
		l.cfg.Keeper.Vote().Shun(in.now + 2*in.pace)
	}
	if do.announce {
		g.owner.Announce("the peer is on the LAN, and may have answered for the addresses")
	}
}

// afford reports whether a question or a round of probes may be sent.
func (l *loop) afford(it iteration, share int) bool { return it.promise < BudgetFrom || l.spend(share) }

// askGateway sends a question if one is due, and reports whether it did.
func (l *loop) askGateway(it iteration, urgent bool) bool {
	reach, gateway := &l.loss.reach, l.Gateway()
	if !gateway.Addr.IsValid() || it.now < reach.due(it.timing, urgent) {
		return false
	}
	share := spareShare
	if urgent {
		share = needed
	}
	// Without a carrier no frame leaves, and a takeover may need the budget when it returns.
	if it.plugged && !l.afford(it, share) {
		return false
	}
	if reach.pending != 0 || reach.answered == 0 {
		gateway.mac = nil // it may have changed
	}
	*reach = reach.ask(it.now, it.timing)
	l.debug("cannot ask the gateway", l.wire.askGateway(gateway, gateway.mac))
	return true
}
