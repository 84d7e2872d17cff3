package differential

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// conditions are the faults in force. Both copies of the network obey them.
type conditions struct {
	*layout
	// timeout is the longest heartbeat timeout that a node has had.
	timeout time.Duration
	nodes   [maxNodes]nodeFaults
	gateway gatewayFaults
	// isolated means that the switch passes nothing between the nodes' ports on the first link.
	isolated bool
	// daemonsBlocked is a firewall rule on the daemons' port. onlyVRRP is a switch that passes no protocol of the
	// advertisements but VRRP's, and advertsDropped one that drops that too. The routers' copy obeys none of them.
	daemonsBlocked, onlyVRRP, advertsDropped bool
	lossy                                    bool
	// stranger means that a third machine answers for the first address.
	stranger      bool
	registerFault daemontest.RegisterFault
}

type nodeFaults struct {
	// down means that no daemon runs, and stopped that the last one ended cleanly.
	off, down, stopped, frozen bool
	failing, drained           bool
	// raised means that the node has the higher priority. A reload takes it from raisedInFile.
	raised, raisedInFile bool
	readOnly, slowDisk   bool
	ports                [maxLinks]portFaults
}

type portFaults struct {
	noCarrier, noAddress bool
	// deaf and mute are a port that keeps its carrier. unheard loses only the frames to the peer.
	deaf, mute, unheard bool
}

type gatewayFaults struct{ off, slow, limited, proxies, stopsForwarding, newMAC bool }

func (c *conditions) runs(node int) bool { return !c.nodes[node].down && !c.nodes[node].frozen }

func (c *conditions) carrier(node, link int) bool {
	plugged := func(node int) bool { return !c.nodes[node].off && !c.nodes[node].ports[link].noCarrier }
	return plugged(node) && (!c.cable || link == 0 || node == 2 || plugged(1-node))
}

func (c *conditions) sends(node, link int) bool {
	return c.carrier(node, link) && !c.nodes[node].ports[link].mute
}

func (c *conditions) receives(node, link int) bool {
	return c.carrier(node, link) && !c.nodes[node].ports[link].deaf
}

// reachable reports whether a client on a link can talk to a node. Clients are on the gateway's side.
func (c *conditions) reachable(node, link int) bool {
	return c.sends(node, link) && c.receives(node, link)
}

// blocked reports whether a port is faulty although it has a carrier.
func (c *conditions) blocked(node, link int) bool {
	return c.carrier(node, link) && !c.reachable(node, link)
}

func (c *conditions) passes(from, to, link int) bool {
	return c.sends(from, link) && c.receives(to, link) && !c.nodes[from].ports[link].unheard && !(c.isolated && link == 0)
}

func (c *conditions) daemonsPass(from, to int) bool {
	return c.passes(from, to, c.daemonsLink()) && !c.daemonsBlocked
}

func (c *conditions) hasGateway(node int) bool {
	return !c.noGateway && !c.gateway.off && c.reachable(node, 0)
}

func (c *conditions) forwards() bool {
	return !c.noGateway && !c.gateway.off && !c.noForwarding && !c.gateway.stopsForwarding
}

// relays reports whether advertisements pass through the gateway.
func (c *conditions) relays() bool { return c.forwards() && !c.onlyVRRP && !c.advertsDropped }

// filtered reports whether port security leaves neither probes nor advertisements.
func (c *conditions) filtered() bool {
	return c.securesARP && c.advertsDropped
}

// gatewayLags reports whether the gateway answers too late or too rarely for a short timeout, or for two pairs at once.
func (c *conditions) gatewayLags() bool {
	neighboursAsk := c.neighbours && (c.isolated || c.nodes[firstNeighbour].down || c.nodes[firstNeighbour+1].down)
	return c.timeout < Timeout && (c.gateway.slow || c.gateway.limited) || neighboursAsk && c.gateway.limited
}

// together reports whether both daemons run and can connect to each other.
func (c *conditions) together() bool {
	return c.runs(0) && c.runs(1) && c.daemonsPass(0, 1) && c.daemonsPass(1, 0)
}

// hasPeer reports whether both daemons run and hear each other, by heartbeats or by advertisements.
func (c *conditions) hasPeer() bool {
	advertised := func(from int) bool {
		direct := slices.ContainsFunc(c.instances, func(in instance) bool { return c.passes(from, 1-from, in.link) })
		return direct && !c.advertsDropped || c.relays() && c.sends(from, 0) && c.receives(1-from, 0)
	}
	return c.runs(0) && c.runs(1) && (c.daemonsPass(0, 1) && c.daemonsPass(1, 0) || advertised(0) && advertised(1))
}

// fit reports whether a node would serve an instance: keepalived is in its state FAULT otherwise.
func (c *conditions) fit(node, instance int) bool {
	for i, in := range c.instances {
		if (i == instance || c.synced) && (!c.carrier(node, in.link) || i == 0 && c.nodes[node].failing) {
			return false
		}
	}
	return !c.nodes[node].down && !c.nodes[node].drained
}

// relinked reports whether a link of the pair has failed or returned.
func (c *conditions) relinked(before *conditions) bool {
	return c.nodes[0].ports != before.nodes[0].ports || c.nodes[1].ports != before.nodes[1].ports || c.isolated != before.isolated
}
