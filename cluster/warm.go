package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// warmEvery is how often a node uses its connections to each member. warmAgain is the retry
	// delay after a failure.
	warmEvery = 30 * time.Second
	warmAgain = time.Second
	// detoursEvery is short, because a fault can cost seconds while only one node of two has returned.
	detoursEvery = 2 * time.Second
)

// keepWarm keeps an API connection and a Raft connection open to every member. A transfer or an
// election must not start with a handshake, which takes several milliseconds. A new or restarted
// member is called at once.
func (n *Node) keepWarm(ctx context.Context) {
	ticks := wait.NewTicker(membershipInterval)
	defer ticks.Stop()
	last := make(map[string]warmed)
	for spare := false; ; {
		changed := n.Changed()
		if needed := n.needsSpare(); n.spare.lost.Swap(false) || needed != spare {
			spare = needed
			clear(last)
		}
		cold := coldMembers(n.State().Nodes, n.opts.Identity.NodeID, n.Advertise(), n.runs(), last, time.Now())
		reached := make([]bool, len(cold))
		var calls sync.WaitGroup
		for i, node := range cold {
			calls.Go(func() {
				_, err := n.helloNode(ctx, node)
				reached[i] = err == nil && n.warmGroups(node) && (!spare || n.warmSpare(ctx, node))
			})
		}
		calls.Wait()
		for i, node := range cold {
			w := last[node.ID]
			w.reached = reached[i]
			last[node.ID] = w
		}
		select {
		case <-ticks.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// keepEndingDetours returns to the address that a member advertises, after a fault has made this node use another.
func (n *Node) keepEndingDetours(ctx context.Context) {
	ticks := wait.NewTicker(detoursEvery)
	defer ticks.Stop()
	for {
		for _, node := range n.State().SortedNodes() {
			if n.port.EndDetour(ctx, node.ID) {
				n.log.Debug("a member answers at its advertised address again", "member", node.Name, "address", node.Address)
				n.spare.lost.Store(true) // keepWarm then replaces all closed connections
			}
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}

// warmGroups uses the Raft connection to a member, which all groups share. A witness skips this,
// because it campaigns only when no other node can.
func (n *Node) warmGroups(node state.NodeRecord) bool {
	return n.opts.Identity.Witness || n.group.Warm(node.ID, node.Address) == nil
}

// warmSpare uses the connection to a member that is reserved for releases.
func (n *Node) warmSpare(ctx context.Context, node state.NodeRecord) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return n.spare.client.CallNode(ctx, node.ID, node.Address, pathHello, n.greeting(), nil) == nil
}

// warmed records the last call to a member.
type warmed struct {
	at           time.Time
	address, run string
	from         string // this node's advertised address at the time
	reached      bool
}

// coldMembers returns the members that are due for a call, and records the calls in last. runs are
// the members' known incarnations. from is the advertised address of self, which each called member
// learns.
func coldMembers(nodes map[string]state.NodeRecord, self, from string, runs map[string]string, last map[string]warmed, now time.Time) []state.NodeRecord {
	maps.DeleteFunc(last, func(id string, _ warmed) bool { _, ok := nodes[id]; return !ok })
	var cold []state.NodeRecord
	for id, node := range nodes {
		w, called := last[id]
		same := called && w.address == node.Address && w.run == runs[id] && w.from == from
		pause := warmAgain
		if w.reached {
			pause = warmEvery
		}
		if id == self || same && now.Sub(w.at) < pause {
			continue
		}
		last[id] = warmed{at: now, address: node.Address, run: runs[id], from: from}
		cold = append(cold, node)
	}
	return cold
}

// runs returns the members' incarnations, as far as they have reported them.
func (n *Node) runs() map[string]string {
	out := make(map[string]string)
	for _, r := range n.reports.Relayed() {
		out[r.NodeID] = r.Run.Boot
	}
	return out
}
