package owner

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// restartOverlap is how long after its own start a node may still hear a leader that restarts with it.
const restartOverlap = 2 * time.Second

// isFirstLeader reports whether this process leads before it has owned, or followed another leader.
func (o *Owner) isFirstLeader(standing group.Status, s *state.State) bool {
	heard := o.cfg.Group.HeardLeaders()[0]
	leftAtStart := heard.At < o.startedAt+restartOverlap && standing.Since-heard.At > 2*s.Heartbeat.Current
	isElected, hasOwned := standing.Leading && !standing.StandIn, o.periods.firstTerm != 0
	return isElected && !hasOwned && (heard.NodeID == "" || leftAtStart)
}

// ownerBeforeRestart returns the last owner, if this node is the first leader after a restart of all nodes.
func (o *Owner) ownerBeforeRestart(standing group.Status, s *state.State, nodes []policy.Node) (_ policy.Node, ok bool) {
	if !o.isFirstLeader(standing, s) {
		return policy.Node{}, false
	}
	last, _ := s.LastMove(o.cfg.Name)
	i := slices.IndexFunc(nodes, func(n policy.Node) bool { return n.Name == last.To && !n.Self })
	if i < 0 {
		return policy.Node{}, false
	}
	return nodes[i], true
}

// nextOwner returns the target of a decision to hand over, or else this node.
func nextOwner(d policy.Decision, nodes []policy.Node) policy.Node {
	if i := slices.IndexFunc(nodes, func(n policy.Node) bool { return n.ID == d.To }); i >= 0 {
		return nodes[i]
	}
	return selfIn(nodes)
}
