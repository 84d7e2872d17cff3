package differential

import (
	"slices"
	"time"
)

// This file has every case in which the judge lets a pair be worse than VRRP. internal/lab/README.md lists them.

// An exception is one such case. A test shows that the pair needs each.
type exception int

const (
	noException exception = iota

	// The limits of the default pair in docs/safety.md.
	lostPeerAndGateway
	loneStart
	portWithoutArbiter
	partialGroup
	deafSurvivor
	thirdMachine
	interruptedChange
	laggingGateway
	slowDisk
	unwritableDisk
	reconnection
	flappingLink
	returnedLink
	rejoinedOwners
	splitInGrace

	// A register waits where VRRP guesses.
	lostRegister
	peerHasVote
	unwritableVote

	// The switch drops all advertisements, although the routers' copy passes VRRP.
	filteredProbes
	unrankedProbes
	lostProbes

	exceptionCount
)

func (e exception) String() string {
	return [exceptionCount]string{
		lostPeerAndGateway: "lost-peer-and-gateway", loneStart: "lone-start", portWithoutArbiter: "port-without-arbiter",
		partialGroup: "partial-group", deafSurvivor: "deaf-survivor", thirdMachine: "third-machine",
		interruptedChange: "interrupted-change", laggingGateway: "lagging-gateway", slowDisk: "slow-disk", unwritableDisk: "unwritable-disk",
		reconnection: "reconnection", flappingLink: "flapping-link", returnedLink: "returned-link", rejoinedOwners: "rejoined-owners", splitInGrace: "split-in-grace",
		lostRegister: "lost-register", peerHasVote: "peer-has-vote", unwritableVote: "unwritable-vote",
		filteredProbes: "filtered-probes", unrankedProbes: "unranked-probes", lostProbes: "lost-probes",
	}[e]
}

// exceptions is a set, with one bit for each.
type exceptions uint32

// when returns the set of e if it applies, and otherwise the empty set.
func (e exception) when(applies bool) exceptions {
	if applies {
		return 1 << e
	}
	return 0
}

func (s exceptions) has(e exception) bool           { return s&(1<<e) != 0 }
func (s exceptions) without(e exception) exceptions { return s &^ (1 << e) }

// delays returns the exceptions that give a move more time.
func (c *conditions) delays() exceptions {
	return slowDisk.when(c.nodes[0].slowDisk || c.nodes[1].slowDisk) |
		unwritableDisk.when(c.nodes[0].readOnly || c.nodes[1].readOnly)
}

// delay returns that time.
func (c *conditions) delay(s exceptions) (d time.Duration) {
	if s.has(slowDisk) {
		d += 6 * slowSync // two each for the last entry, the command and the vote
		if slowSync > c.timeout {
			d += 4 * slowSync // the old leader can be elected again meanwhile, which adds an entry and a vote
		}
	}
	if s.has(unwritableDisk) {
		d += c.timeout
	}
	return d
}

// silences returns the exceptions under which raftvip need not serve an address that VRRP serves.
func (j *judge) silences(a *address) (s exceptions) {
	for node := range 2 {
		switch {
		case !j.master(a, node) || !j.c.reachable(node, a.link):
		case j.c.register:
			return j.waitsForVote(a, node)
		default:
			s |= j.waitsOnLAN(a, node)
		}
	}
	return s
}

func (j *judge) starts(node int) bool { return time.Since(j.startedAt[node]) < j.c.startupHold() }

// letsGoFirst reports whether a node whose link has returned leaves an address to the previous owner.
// A stand-in of under a second does not count as that, if its peer has stayed the leader.
func (j *judge) letsGoFirst(a *address, node int) bool {
	isPrevious := a.lastOwner == node && (a.lastHeld >= time.Second || !j.c.runs(1-node))
	return time.Since(j.repluggedAt[node]) < previousOwnerFirst && !isPrevious
}

// waitsOnLAN returns why a node may be silent under the LAN tie-breaker.
func (j *judge) waitsOnLAN(a *address, node int) exceptions {
	c, peer := j.c, 1-node
	cannotStart := func(node int) bool {
		return j.unwritable[node].within(diskRetest) && j.unwritable[node].since.Before(j.startedAt[node])
	}
	cannotServe := func(o *address) bool { return !c.fit(node, o.instance) || !c.reachable(node, o.link) }
	var (
		peerStarts    = j.starts(peer) || cannotStart(peer)
		needsGateway  = !c.noGateway && !j.free[node] && (!c.hasPeer() || peerStarts)
		peerIsGone    = !c.runs(peer) && j.aloneFor(node) >= goneAfter(c.timeout)+time.Second
		peerSeemsWell = a.answers[peer] && c.carrier(peer, a.link) && c.hasPeer()
		peerHasGroup  = !c.separate && c.runs(peer) && slices.ContainsFunc(j.ordered, func(o *address) bool { return o.answers[peer] })
		apart         = !c.together() || peerStarts
		startsSlowly  = j.slow[node].within(slowSync) && time.Since(j.startedAt[node]) < startSyncs*slowSync
		// A short timeout speeds up neither the daemons' connections nor their reading of the links.
		short   = c.timeout < Timeout
		justMet = j.united.on && j.united.length() < Timeout
	)
	return lostPeerAndGateway.when(needsGateway && !c.hasGateway(node)) |
		loneStart.when(j.starts(node)) |
		portWithoutArbiter.when(peerSeemsWell && (a.link != 0 || !c.hasGateway(node))) |
		partialGroup.when(peerHasGroup && (j.distrusted[node] || slices.ContainsFunc(j.ordered, cannotServe))) |
		thirdMachine.when((c.stranger || c.gateway.proxies) && !j.met[node]) |
		interruptedChange.when(j.interrupted) |
		laggingGateway.when(c.gatewayLags() && apart && !peerIsGone) |
		slowDisk.when(startsSlowly) |
		unwritableDisk.when(j.unwritable[node].within(diskRetest) && c.hasPeer() || cannotStart(node)) |
		reconnection.when(short && justMet) |
		flappingLink.when(short && time.Since(j.flappedAt) < linksEvery) |
		returnedLink.when(j.letsGoFirst(a, node)) |
		filteredProbes.when(j.hindered.within(retest) && a.lastOwner != node) |
		unrankedProbes.when(peerHasGroup && c.advertsDropped && !c.hasPeer())
}

// waitsForVote returns why a node of a pair with a register may be silent.
func (j *judge) waitsForVote(a *address, node int) exceptions {
	peer := 1 - node
	unwritable := j.unwritable[node].within(diskRetest) || j.unwritable[peer].within(diskRetest)
	needsElection := a.lastOwner != node || j.unwritable[node].since.Before(j.startedAt[node])
	return loneStart.when(j.starts(node)) |
		lostRegister.when(j.unregistered[node].within(retest)) |
		returnedLink.when(j.letsGoFirst(a, node)) |
		peerHasVote.when(j.ahead[peer].within(catchUp)) |
		unwritableVote.when(unwritable && needsElection)
}

// blindness returns the exceptions under which the nodes cannot see each other, although the routers can.
func (j *judge) blindness(a *address) exceptions {
	if !j.c.advertsDropped {
		return 0
	}
	passes := j.c.passes(0, 1, a.link) && j.c.passes(1, 0, a.link)
	return filteredProbes.when(j.c.filtered()) | lostProbes.when(!passes)
}

// overlaps returns the exceptions for a second owner. A deaf survivor keeps the address, but gets no request
// to answer. Two owners of a group that meet again must first hear each other.
func (j *judge) overlaps(a *address) exceptions {
	deaf := func(node int) bool { return j.free[node] && !j.c.receives(node, a.link) }
	return deafSurvivor.when(deaf(0) || deaf(1)) | rejoinedOwners.when(time.Since(j.rejoinedAt) <= linksEvery) |
		splitInGrace.when(time.Since(j.splitInGraceAt) <= j.c.settledWithin())
}

// noteRejoin records a change of a link while both nodes already own one group.
func (j *judge) noteRejoin(before *conditions) {
	owns := func(node int) bool {
		return slices.ContainsFunc(j.ordered, func(a *address) bool { return a.answers[node] })
	}
	shareAddress := slices.ContainsFunc(j.ordered, func(a *address) bool { return a.answers[0] && a.answers[1] })
	bothOwn := shareAddress || !j.c.separate && owns(0) && owns(1)
	if bothOwn && j.c.relinked(before) {
		j.rejoinedAt = time.Now()
	}
}
