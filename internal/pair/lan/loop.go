package lan

import (
	"errors"
	"maps"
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
	// episode is nil while the pair is well.
	episode *episode
}

// An episode lasts while either node misses the other's heartbeats.
type episode struct {
	began    time.Duration
	reach    reach
	solitude solitude
	contests map[string]contest
	turn     int // of sample
	// peerCutOff is the flag in the peer's last advertisement, and peerRegainedAt when it was last cleared.
	peerCutOff     bool
	peerRegainedAt time.Duration
	// last is the previous iteration, or zero.
	last round
}

// A round is the inputs of one iteration.
type round struct {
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
	// hindered means that Hindrance forbids standing in. It is read only in an episode.
	hindered bool
}

// quiet counts the groups that miss their heartbeats.
func (r round) quiet() (n int) {
	for _, g := range r.groups {
		if g.view.Quiet() {
			n++
		}
	}
	return n
}

func (r round) lower() bool { return r.status.Pair.Nodes[1] == r.status.PeerID }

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
func (l *loop) hearsPeer(r round) bool { return r.recent(r.now, l.heardAt) }

// isCutOff reports whether the gateway has not answered for a timeout.
func (e *episode) isCutOff(r round) bool { return e.reach.flags(r.now, r.timing).has(cutOff) }

// staysCutOff also needs a question after the peer has regained the gateway. It may have returned for both nodes.
func (e *episode) staysCutOff(r round) bool {
	return e.isCutOff(r) && r.now-e.peerRegainedAt >= r.pace/2
}

// gatewayIsSilent also believes the last test, until the gateway answers.
func (e *episode) gatewayIsSilent(r round) bool {
	return e.isCutOff(r) || e.reach.answered == 0 && r.status.Own.Preflight.Silent
}

// step runs one iteration, and returns when the next is due. It reads the clock before the sockets,
// so a process that was paused knows of every frame up to that instant.
func (l *loop) step(hello bool) (due time.Duration) {
	r := l.survey()
	due = r.now + time.Hour
	replies := l.receive(r)
	l.heedStop(r)
	apart := r.overdue || l.peer.has(overdue) && l.hearsPeer(r)
	switch {
	case len(r.groups) > 0 && apart:
		due = l.contend(r, hello, replies)
	case r.promise != 0 && (hello || replies):
		l.advertise(r, nil, hello)
		fallthrough
	default:
		l.episode = nil
	}
	if l.wire.sweep(r.now) {
		due = min(due, r.now+linger)
	}
	l.learn(func(k *knowledge) {
		k.ackedAt = l.ackedAt
		k.apart = l.episode != nil
		k.silent = k.apart && l.episode.gatewayIsSilent(r)
	})
	return due
}

// heedStop lets this node stand in for a peer that has released its addresses to stop, but still leads
// because its hand-over has failed. The refusal is short, so that the log can catch up afterwards.
func (l *loop) heedStop(r round) {
	stops := r.status.Peer.Stopping
	follows := func(g watched) bool { return len(g.targets) > 0 && !g.view.Leading }
	if stops && !l.peerStops && slices.ContainsFunc(r.groups, follows) {
		l.cfg.Keeper.Vote().Shun(r.now + 2*r.promise)
	}
	l.peerStops = stops
}

// survey reads the groups, and listens for advertisements. A standby must hear the very first one,
// because the owner renews its lease with it.
func (l *loop) survey() round {
	r := round{now: l.cfg.Now(), status: l.cfg.Keeper.Status(), known: l.knowledge()}
	_, down := l.cfg.link(r.known.gateway.Link)
	r.plugged = down == nil
	vote, standby := l.cfg.Keeper.Vote(), false
	grant := vote.Grant()
	for id, g := range vote.Groups() {
		w := watched{id: id, group: g, view: g.View(), owner: l.cfg.Owner(id)}
		if !grant.LAN || w.owner == nil {
			continue
		}
		w.targets, r.timing = w.owner.Targets(), timing{w.view.Promise, w.view.Pace}
		for _, t := range perLink(w.targets) {
			if _, err := l.wire.listen(t.Link, Direct); err == nil && !slices.Contains(r.links, t.Link) {
				r.links = append(r.links, t.Link)
			}
		}
		standby = standby || w.isStandby()
		// A process that has just started says nothing of a group. Its predecessor's lease may still run.
		if w.view.Voter == grant.Voter && !w.view.Blocked {
			r.groups = append(r.groups, w)
			r.overdue = r.overdue || w.view.Quiet() || w.view.OnLAN
		}
	}
	if standby || r.overdue {
		l.listenForPackets(r)
	}
	return r
}

// contend is the iteration of an episode.
func (l *loop) contend(r round, hello, replies bool) (due time.Duration) {
	seen := l.wire.sightings()
	if l.episode == nil {
		l.episode, seen = &episode{began: r.now, contests: map[string]contest{}}, nil
	}
	if len(r.links) > len(l.episode.last.links) && r.known.gateway.Link == "" {
		wait.Notify(l.rewired) // a new process has just read its addresses, and only a preflight finds their gateway
	}
	e := l.episode
	if r.quiet() > e.last.quiet() {
		r.groups[0].owner.Reconsider()
	}
	paused, replugged := r.now-e.last.now > r.promise, r.plugged && !e.last.plugged
	gatewayIsBack := e.peerCutOff && l.peer.has(justAnswered) && e.isCutOff(r)
	if gatewayIsBack {
		e.peerRegainedAt = r.now
	}
	e.peerCutOff = l.peer.has(cutOff)
	e.reach = e.reach.resume(paused, replugged || gatewayIsBack)
	e.last = r
	base, carrierSuffices := l.assess(r)
	r.hindered = l.Hindrance() != nil
	posts := map[uint32]post{}
	// A peer that is cut off must soon learn whether this node has the gateway.
	urgent := l.peer.has(cutOff) && l.hearsPeer(r) && !e.isCutOff(r)
	sights, todo := make([]sight, len(r.groups)), make([]actions, len(r.groups))
	for i, g := range r.groups {
		s := l.sightOf(r, g, base, seen)
		s.evidence = carrierSuffices || r.recent(r.now, l.evidenceFor(g))
		sights[i], todo[i] = s, l.decide(r, g, s)
		l.reportSighting(r, g, s)
		posts[keyOf(g.id)] = post{todo[i].stance, s.own.missing, s.own.priority}
		needsGateway := !carrierSuffices && r.now-l.ackFor(g) > r.pace*3/2
		urgent = urgent || todo[i].urgent && needsGateway
	}
	e.reach.serving = slices.ContainsFunc(sights, func(s sight) bool { return s.leased && s.alone })
	asked := l.askGateway(r, urgent)
	if l.cfg.Now()-r.now > r.promise {
		return r.now // after such a pause, the posts would claim a lease that has ended
	}
	periodic := r.overdue && r.now-l.saidAt >= r.pace-r.tick()/2
	news := !maps.Equal(posts, l.said.posts) || slices.ContainsFunc(todo, actions.concernPeer)
	// A renewal counts from an advertisement, so each question comes with one.
	if ask := hello || periodic || news || asked; ask || replies {
		l.advertise(r, posts, ask)
	}
	for i, g := range r.groups {
		from := l.evidenceFor(g)
		if carrierSuffices {
			from = r.now
		}
		l.act(g, sights[i], todo[i], min(from, l.sentAt(l.seq)))
	}
	return l.nextDue(r, todo, urgent)
}

// reportSighting tells the Keeper that the LAN shows the peer, if it does.
func (l *loop) reportSighting(r round, g watched, s sight) {
	claims := s.claimed && !s.leased
	advertises := l.hearsPeer(r) && !l.peer.has(stopping)
	if claims || advertises || s.probed {
		l.cfg.Keeper.Sight(g.id, claims || s.peer.stance == serving)
	}
}

// nextDue returns when a group, an advertisement or the gateway needs the next iteration.
func (l *loop) nextDue(r round, todo []actions, urgent bool) time.Duration {
	due, reach := r.now+r.pace, l.episode.reach
	for _, do := range todo {
		if do.due > r.now {
			due = min(due, do.due)
		}
	}
	if r.overdue {
		due = min(due, l.saidAt+r.pace)
	}
	if awaitsAnswer := reach.pending != 0 && r.now-reach.asked < r.pace; awaitsAnswer {
		due = min(due, r.now+r.tick())
	} else if r.known.gateway.Addr.IsValid() {
		due = min(due, max(reach.due(r.timing, urgent), r.now+r.tick()))
	}
	return due
}

// decide runs the step of one group, and sends its probes.
func (l *loop) decide(r round, g watched, s sight) actions {
	e := l.episode
	c, do := e.contests[g.id].step(s)
	if g.view.Backed && !g.view.Quiet() {
		// The peer is back, and the lease from the LAN runs out.
		c.pauseUntil, do = 0, actions{stance: serving, announce: do.announce && g.view.OnLAN}
	}
	if do.probe && len(g.targets) > 0 {
		e.turn++
		targets := sample(g.targets, e.turn)
		// The announcements of several groups, or of three addresses, exceed the budget anyway.
		small := len(g.targets) < 3 && !slices.ContainsFunc(r.groups, func(o watched) bool { return o.id != g.id && len(o.targets) > 0 })
		share := needed
		if do.confirms {
			share = spareShare
		}
		if small && !l.afford(r, share) {
			targets = nil
		}
		for _, t := range targets {
			// A node serves nobody on a link that is down. Elsewhere silence proves nothing without a probe.
			if err := l.wire.probe(t); err != nil && !errors.Is(err, errDown) && !s.leased {
				l.debug("cannot probe for an address", err)
				c, do = pause(s), actions{stance: idle}
			}
		}
	}
	e.contests[g.id] = c
	return do
}

// act changes the lease of one group. from is where a new or renewed lease starts.
func (l *loop) act(g watched, s sight, do actions, from time.Duration) {
	switch {
	case do.keep && from != 0:
		g.group.KeepOnLAN(from)
	case do.take && g.group.TakeOnLAN(from):
		l.episode.contests[g.id] = took(s)
		l.cfg.Log.Info("standing in for the peer, which neither advertises nor answers for the addresses", "group", g.id)
		wait.Notify(l.wake)
	case do.yield != "" && g.view.OnLAN:
		g.group.YieldOnLAN()
		l.cfg.Log.Warn("this node stops standing in", "group", g.id, "reason", do.yield, "hint", "repair the connection between the nodes")
		wait.Notify(l.wake)
	}
	if do.shun {
		l.cfg.Keeper.Vote().Shun(s.now + 2*s.pace)
	}
	if do.announce {
		g.owner.Announce("the peer is on the LAN, and may have answered for the addresses")
	}
}

// afford reports whether a question or a round of probes may be sent.
func (l *loop) afford(r round, share int) bool { return r.promise < BudgetFrom || l.spend(share) }

// askGateway sends a question if one is due, and reports whether it did.
func (l *loop) askGateway(r round, urgent bool) bool {
	reach, gateway := &l.episode.reach, l.Gateway()
	if !gateway.Addr.IsValid() || r.now < reach.due(r.timing, urgent) {
		return false
	}
	share := spareShare
	if urgent {
		share = needed
	}
	// Without a carrier no frame leaves, and a takeover may need the budget when it returns.
	if r.plugged && !l.afford(r, share) {
		return false
	}
	if reach.pending != 0 || reach.answered == 0 {
		gateway.mac = nil // it may have changed
	}
	*reach = reach.ask(r.now, r.timing)
	l.debug("cannot ask the gateway", l.wire.askGateway(gateway, gateway.mac))
	return true
}
