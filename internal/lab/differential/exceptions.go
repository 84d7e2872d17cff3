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

// A history is what the exceptions need to know of the past.
type history struct {
	c *conditions
	// alone lasts while a node runs with its gateway and without its peer.
	alone [2]spell
	// free means that a node has had reason to think its peer gone, and so needs no gateway.
	free      [2]bool
	startedAt [2]time.Time
	// met means that a node has heard its peer since it started.
	met [2]bool
	// tested means that both nodes have tested the LAN since it last changed, and warned that such a
	// test has found the gateway silent.
	tested, warned bool
	// rewiredAt is when a link last failed or returned.
	rewiredAt time.Time
	// faults counts the events of the sequence.
	faults int
}

// note records a change of the conditions.
func (h *history) note(before *conditions) {
	c := h.c
	for node := range 2 {
		if before.nodes[node].down {
			h.startedAt[node] = time.Now()
		}
		h.free[node] = h.free[node] || h.alone[node].length() >= goneAfter ||
			before.hasPeer() && c.nodes[1-node].stopped && before.daemonsPass(1-node, node) || before.hasPeer() && h.warned
		h.free[node] = h.free[node] && c.runs(node) && c.carrier(node, 0) && !c.hasPeer()
		h.alone[node].set(c.runs(node) && c.hasGateway(node) && !c.hasPeer())
		h.met[node] = !c.nodes[node].down && (h.met[node] || before.hasPeer() && time.Since(h.rewiredAt) > time.Second)
		if before.nodes[node].ports != c.nodes[node].ports || before.isolated != c.isolated || before.runs(node) != c.runs(node) {
			h.rewiredAt = time.Now()
		}
	}
	h.warned = h.warned && c.gateway.off
}

// slack is the extra time for a takeover by probes alone.
func (h *history) slack() time.Duration {
	if h.c.advertsDropped {
		return Timeout / 2
	}
	return 0
}

// maySilence reports whether raftvip need not serve an address that VRRP serves.
func (j *judge) maySilence(a *address) bool {
	c := j.c
	if c.register { // a register promises to survive one failure, and may wait where VRRP guesses
		return j.faults > 1 || !c.nodes[0].down && !c.nodes[1].down && !c.nodes[0].frozen && !c.nodes[1].frozen
	}
	partial := func(node int) bool {
		return slices.ContainsFunc(j.ordered, func(o *address) bool { return !c.fit(node, o.instance) || !c.reachable(node, o.link) })
	}
	for node := range 2 {
		if !j.master(a, node) || !c.reachable(node, a.link) {
			continue
		}
		switch peer := 1 - node; {
		case time.Since(j.startedAt[node]) < startupHold:
			return true // it has just started
		case !c.noGateway && !c.hasGateway(node) && !c.hasPeer() && !j.free[node]:
			return true // it has lost its peer and its gateway
		case a.answers[peer] && c.carrier(peer, a.link) && c.hasPeer() && (a.link != 0 || !c.hasGateway(node)):
			return true // the owner's port stops forwarding on a LAN without the gateway
		case !c.separate && partial(node) && c.runs(peer) && slices.ContainsFunc(j.ordered, func(o *address) bool { return o.answers[peer] }):
			return true // each node can serve only a part of the group
		case (c.stranger || c.gateway.proxies) && !j.met[node]:
			return true // it takes a third machine for its peer
		}
	}
	return false
}

// mayDouble reports whether two nodes may answer for an address that has one owner under VRRP.
func (j *judge) mayDouble(*address) bool { return false }
