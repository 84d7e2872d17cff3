package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
)

// commonLevel returns the lowest feature level of all members, and their IDs. It returns 0 if any
// member has no fresh report.
func commonLevel(s *state.State, self string, reports map[string]SeenReport) (level int, ids []string) {
	level = state.FeatureLevel
	for id := range s.Nodes {
		ids = append(ids, id)
		if id == self {
			continue
		}
		r, ok := reports[id]
		if !ok || r.Age >= reportFresh {
			return 0, nil
		}
		level = min(level, max(r.Level, 1))
	}
	return level, ids
}

// Understood returns a refusal with state.CodeOlderMember unless all members are known to support a
// feature level.
func (n *Node) Understood(level int) error { return n.understood(n.LastKnownState(), level) }

func (n *Node) understood(s *state.State, level int) error {
	reports := make(map[string]SeenReport)
	for _, r := range n.reports.all() {
		reports[r.NodeID] = r
	}
	if common, _ := commonLevel(s, n.opts.Identity.NodeID, reports); max(common, s.FeatureLevel()) < level {
		return state.Refuse(state.CodeOlderMember, "start and upgrade all nodes first",
			"this needs feature level %d, and some member is down or runs an older raftvip", level)
	}
	return nil
}

// RaiseLevel raises the cluster's feature level, if all members support it. It works only on the
// leader.
func (n *Node) RaiseLevel(ctx context.Context, level int) error {
	s := n.State()
	if err := n.understood(s, level); err != nil || s.FeatureLevel() >= level {
		return err
	}
	return n.raiseTo(ctx, s, level, slices.Collect(maps.Keys(s.Nodes)))
}
