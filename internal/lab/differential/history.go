package differential

import "time"

// goneAfter is how long a node must have had its gateway without its peer: the 2 s of the table, and
// the time to notice both.
func goneAfter(timeout time.Duration) time.Duration {
	return max(2*time.Second, 2*timeout) + 2*max(timeout, Timeout)
}

// startupHold is how long a daemon that starts without its peer waits to hear of a recovery, and
// then for its peer.
func (c *conditions) startupHold() time.Duration { return 2*time.Second + c.timeout }

// diskRetest is how soon a daemon notices that its disk can be written again.
const diskRetest = 2 * time.Second

// startRetry is how often a daemon tries to start without a disk.
const startRetry = time.Second

// startSyncs is how many syncs a daemon may wait for at its start.
const startSyncs = 10

// linksEvery is how often a daemon reads its links at most.
const linksEvery = 100 * time.Millisecond

// previousOwnerFirst is how long a standby whose link has returned waits for the previous owner.
const previousOwnerFirst = 3 * time.Second

// faultGrace is how long an owner whose tracked link has failed waits before it hands over.
const faultGrace = 50 * time.Millisecond

// A history is what the exceptions need to know of the past.
type history struct {
	c *conditions
	// united lasts while the daemons can connect to each other, and gatewayOff while the gateway has failed.
	united, gatewayOff spell
	// alone lasts while a node runs with its gateway and without its peer.
	alone [2]spell
	// free means that a node has had reason to think its peer gone, and so needs no gateway.
	free      [2]bool
	startedAt [maxNodes]time.Time
	// unwritable lasts while a node's disk is read-only, and slow while it is slow.
	unwritable, slow [2]spell
	// distrusted means that the gateway has answered only the other node, and not this one since.
	distrusted [2]bool
	// met means that a node has heard its peer since it started.
	met [2]bool
	// bridged lasts while both nodes can hear each other through the gateway.
	bridged spell
	// tested means that both nodes have tested the LAN since it last changed, and warned that such a
	// test has found the gateway silent.
	tested, warned bool
	// rewiredAt is when a link or a node last failed or returned, and rejoinedAt when a link did between two owners.
	// flappedAt is when a carrier returned within linksEvery of rewiredAt.
	rejoinedAt, rewiredAt, flappedAt time.Time
	// repluggedAt is when a carrier of a node last returned.
	repluggedAt [2]time.Time
	// failedAt is when a check last began to fail, and splitInGraceAt when the daemons last lost each other within faultGrace after that.
	failedAt, splitInGraceAt time.Time
	// settings counts the runs of "tiebreak set". interrupted means that the daemons have been apart since one.
	settings    int
	interrupted bool
	// hindered means that a test may have found neither probes nor advertisements, and that no later one has passed.
	hindered spell
	// paused means that a machine has been frozen.
	paused bool
	// unregistered lasts while a node cannot use the register, and ahead while it may obtain the third vote.
	unregistered, ahead [2]spell
}

// note records a change of the conditions.
func (h *history) note(before *conditions) {
	c := h.c
	bothKnowOfGateway := h.warned || min(h.gatewayOff.length(), h.united.length()) >= max(2*time.Second, 2*c.timeout)
	for node := range 2 {
		if before.nodes[node].down {
			h.startedAt[node] = time.Now()
		} else if before.nodes[node].readOnly && h.unwritable[node].since.Before(h.startedAt[node]) {
			h.startedAt[node] = time.Now().Add(startRetry)
		}
		h.distrusted[node] = !c.hasGateway(node) && (h.distrusted[node] || c.hasGateway(1-node))
		h.free[node] = h.free[node] || min(h.alone[node].length(), time.Since(h.startedAt[node])-c.startupHold()) >= goneAfter(c.timeout) ||
			before.hasPeer() && c.nodes[1-node].stopped && before.daemonsPass(1-node, node) || before.hasPeer() && bothKnowOfGateway
		h.free[node] = h.free[node] && c.runs(node) && c.carrier(node, 0) && !c.hasPeer()
		// The last packets of a peer that has stopped unheard show it once more.
		if c.nodes[1-node].stopped && !before.daemonsPass(1-node, node) && c.daemonsPass(1-node, node) {
			h.free[node] = false
			h.alone[node].set(false)
		}
		h.paused = h.paused || c.nodes[node].frozen
		h.noteRegister(node)
		h.slow[node].set(c.nodes[node].slowDisk)
		h.unwritable[node].set(c.nodes[node].readOnly)
		h.alone[node].set(c.runs(node) && c.hasGateway(node) && !c.hasPeer())
		h.met[node] = !c.nodes[node].down && (h.met[node] || before.hasPeer() && time.Since(h.rewiredAt) > time.Second)
		if !before.carrier(node, 0) && c.carrier(node, 0) && time.Since(h.rewiredAt) < linksEvery {
			h.flappedAt = time.Now()
		}
		if !before.nodes[node].failing && c.nodes[node].failing {
			h.failedAt = time.Now()
		}
		if before.nodes[node].failing && !c.nodes[node].failing { // the check is a tracked interface
			h.repluggedAt[node] = time.Now()
		}
		for link := range c.nodes[node].ports {
			if !before.carrier(node, link) && c.carrier(node, link) {
				h.repluggedAt[node] = time.Now()
			}
		}
		if before.nodes[node].ports != c.nodes[node].ports || before.isolated != c.isolated || before.runs(node) != c.runs(node) {
			h.rewiredAt = time.Now()
		}
	}
	if before.together() && !c.together() && time.Since(h.failedAt) <= faultGrace {
		h.splitInGraceAt = time.Now()
	}
	h.interrupted = (h.interrupted || h.settings > 0) && !c.together()
	h.bridged.set(c.relays() && c.runs(0) && c.runs(1) && c.hasGateway(0) && c.hasGateway(1))
	h.hindered.set(c.filtered() && c.together() || h.hindered.within(retest) && !c.together())
	h.united.set(c.together())
	h.gatewayOff.set(c.gateway.off)
	h.warned = h.warned && c.gateway.off
}

// aloneFor is how long a node has had its gateway without its peer, with no change of the wiring.
func (h *history) aloneFor(node int) time.Duration {
	return min(h.alone[node].length(), time.Since(h.rewiredAt), time.Since(h.startedAt[node])-h.c.startupHold())
}

// catchUp is how long a holder may need to return the third vote to a peer that is back, and
// retest how soon a node uses a tie-breaker that works again.
const catchUp, retest = 2 * time.Second, 7 * time.Second

func (h *history) noteRegister(node int) {
	c := h.c
	h.unregistered[node].set(!c.hasGateway(node) || c.registerFault.Absent || c.registerFault.Unmounted)
	canReturn := c.together() && !c.nodes[0].readOnly && !c.nodes[1].readOnly
	h.ahead[node].set(c.runs(node) && !c.together() || h.ahead[node].within(catchUp+c.delay(c.delays())) && !canReturn)
}
