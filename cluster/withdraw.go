package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

const (
	// withdrawWithin limits how long WithdrawAndRemove waits for the groups.
	withdrawWithin = 15 * time.Second
	// withdrawPoll is how often it checks them. Raft does not signal configuration changes.
	withdrawPoll = 20 * time.Millisecond
)

// WithdrawAndRemove removes a member whose replies the groups need until they have removed it, such
// as one of two voters. A removed member is cut off at once, and a group that then loses its leader
// could never elect another. So the member first leaves the Raft configuration of every group. If
// that fails, or this process ends, the groups add it again.
//
// It works only on the leader, and for one member at a time.
func (n *Node) WithdrawAndRemove(ctx context.Context, nodeID string) error {
	n.reports.SetLeaving(nodeID)
	defer n.reports.SetLeaving("")
	waiting, cancel := context.WithTimeout(ctx, withdrawWithin)
	defer cancel()
	for {
		all := n.all()
		i := slices.IndexFunc(all, func(g *group.Group) bool { return slices.Contains(g.Voters(), nodeID) })
		if i < 0 {
			return n.Apply(ctx, state.Command{RemoveNode: &nodeID})
		}
		select {
		case <-time.After(withdrawPoll):
		case <-waiting.Done():
			name := n.GroupName(all[i].Name())
			return state.Refuse(state.CodeNotReady, `move the group to this node with "raftvip transfer -g `+name+` `+n.opts.Identity.Name+`", and try again`,
				"%s remains a member: group %s has not removed it in time, and would lose its majority", n.nameOf(nodeID), name)
		}
	}
}

// withoutLeaving returns the state that Raft's configurations follow: s without the member that the
// cluster's leader is removing.
func withoutLeaving(s *state.State, leader SeenReport) *state.State {
	if leader.Leaving == "" || leader.Age >= reportFresh {
		return s
	}
	rest := *s
	rest.Nodes = maps.Clone(s.Nodes)
	delete(rest.Nodes, leader.Leaving)
	return &rest
}
