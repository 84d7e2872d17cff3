package differential

import (
	"slices"
	"time"
)

// This file is the table of exceptions in docs/safety.md. Change both together.

// goneAfter is how long a node must have had its gateway without its peer: the 2 s of the table, and
// the time to notice both.
const goneAfter = 2*time.Second + 2*Timeout

// startupHold is how long a daemon that starts without its peer waits to hear of a recovery, and
// then for its peer.
const startupHold = 2*time.Second + Timeout

// diskRetest is how soon a daemon notices that its disk can be written again.
const diskRetest = 2 * time.Second

// A history is what the exceptions need to know of the past.
type history struct {
	c *conditions
	// alone lasts while a node runs with its gateway and without its peer.
	alone [2]spell
	// free means that a node has had reason to think its peer gone, and so needs no gateway.
	free      [2]bool
	startedAt [maxNodes]time.Time
	// unwritable lasts while a node's disk is read-only.
	unwritable [2]spell
	// distrusted means that the gateway has answered only the other node, and not this one since.
	distrusted [2]bool
	// met means that a node has heard its peer since it started.
	met [2]bool
	// bridged lasts while both nodes can hear each other through the gateway.
	bridged spell
	// tested means that both nodes have tested the LAN since it last changed, and warned that such a
	// test has found the gateway silent.
	tested, warned bool
	// rewiredAt is when a link last failed or returned.
	rewiredAt time.Time
	// settings counts the runs of "tiebreak set". interrupted means that the daemons have been apart since one.
	settings    int
	interrupted bool
	// faults counts the events of the sequence.
	faults int
}

// note records a change of the conditions.
func (h *history) note(before *conditions) {
	c := h.c
	for node := range 2 {
		if before.nodes[node].down || before.nodes[node].readOnly && h.unwritable[node].since.Before(h.startedAt[node]) {
			h.startedAt[node] = time.Now()
		}
		h.distrusted[node] = !c.hasGateway(node) && (h.distrusted[node] || c.hasGateway(1-node))
		h.free[node] = h.free[node] || min(h.alone[node].length(), time.Since(h.startedAt[node])-startupHold) >= goneAfter ||
			before.hasPeer() && c.nodes[1-node].stopped && before.daemonsPass(1-node, node) || before.hasPeer() && h.warned
		h.free[node] = h.free[node] && c.runs(node) && c.carrier(node, 0) && !c.hasPeer()
		h.unwritable[node].set(c.nodes[node].readOnly)
		h.alone[node].set(c.runs(node) && c.hasGateway(node) && !c.hasPeer())
		h.met[node] = !c.nodes[node].down && (h.met[node] || before.hasPeer() && time.Since(h.rewiredAt) > time.Second)
		if before.nodes[node].ports != c.nodes[node].ports || before.isolated != c.isolated || before.runs(node) != c.runs(node) {
			h.rewiredAt = time.Now()
		}
	}
	h.interrupted = (h.interrupted || h.settings > 0) && !(c.runs(0) && c.runs(1) && c.daemonsPass(0, 1) && c.daemonsPass(1, 0))
	h.bridged.set(c.forwards() && !c.advertsDropped && c.runs(0) && c.runs(1) && c.hasGateway(0) && c.hasGateway(1))
	h.warned = h.warned && c.gateway.off
}

// slack is the extra time for a takeover by probes alone, and for an election that waits for a disk.
func (h *history) slack() (d time.Duration) {
	if h.c.advertsDropped {
		d += Timeout / 2
	}
	if h.c.nodes[0].slowDisk || h.c.nodes[1].slowDisk {
		d += 4 * slowSync
	}
	if h.c.nodes[0].readOnly || h.c.nodes[1].readOnly {
		d += Timeout
	}
	return d
}

// maySilence reports whether raftvip need not serve an address that VRRP serves.
func (j *judge) maySilence(a *address) bool {
	c := j.c
	if c.register { // a register promises to survive one failure, and may wait where VRRP guesses
		return j.faults > 1 || !c.nodes[0].down && !c.nodes[1].down && !c.nodes[0].frozen && !c.nodes[1].frozen
	}
	partial := func(node int) bool {
		return j.distrusted[node] || slices.ContainsFunc(j.ordered, func(o *address) bool { return !c.fit(node, o.instance) || !c.reachable(node, o.link) })
	}
	for node := range 2 {
		if !j.master(a, node) || !c.reachable(node, a.link) {
			continue
		}
		switch peer := 1 - node; {
		case !c.noGateway && !c.forwards() && len(lastSecond(a.takes[node])) > 0:
			return true // its last takeover has used the budget of ARP frames
		case j.interrupted:
			return true // one pair may be replacing another
		case time.Since(j.startedAt[node]) < startupHold:
			return true // it has just started
		case j.unwritable[node].within(diskRetest) && (c.hasPeer() || j.unwritable[node].since.Before(j.startedAt[node])):
			return true // it cannot be elected, or cannot start
		case !c.noGateway && !c.hasGateway(node) && (!c.hasPeer() || time.Since(j.startedAt[peer]) < startupHold) && !j.free[node]:
			return true // it has lost its peer and its gateway
		case a.answers[peer] && c.carrier(peer, a.link) && c.hasPeer() && (a.link != 0 || !c.hasGateway(node)):
			return true // the owner's port stops forwarding on a LAN without the gateway
		case !c.separate && (partial(node) || c.advertsDropped && !c.hasPeer()) && c.runs(peer) && slices.ContainsFunc(j.ordered, func(o *address) bool { return o.answers[peer] }):
			return true // each node can serve only a part of the group, or cannot learn that its peer could serve more
		case (c.stranger || c.gateway.proxies) && !j.met[node]:
			return true // it takes a third machine for its peer
		}
	}
	return false
}

// probesFail reports whether only probes are left, and those or their answers are lost. VRRP would have
// two masters too if the switch dropped its advertisements.
func (j *judge) probesFail(a *address) bool {
	return j.c.advertsDropped && !(j.c.passes(0, 1, a.link) && j.c.passes(1, 0, a.link))
}

// deafOwner reports whether a node takes its peer for gone, and cannot learn otherwise because it
// receives nothing. It keeps the address, but gets no request to answer.
func (j *judge) deafOwner(a *address) bool {
	deaf := func(node int) bool { return j.free[node] && !j.c.receives(node, a.link) }
	return deaf(0) || deaf(1)
}
