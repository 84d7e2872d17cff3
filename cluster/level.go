package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
)

// A cluster that an older release has stored may be below state.BaseLevel. It works there, because
// every supported member knows every command. The raise only shuts out the programs before 1.1.0.

// supportOf reports whether all members are known to support state.BaseLevel. older names a member
// whose last report says that it does not. A silent member may be older too.
func supportOf(s *state.State, self string, reports []SeenReport) (all bool, older string) {
	all = true
	for _, node := range s.SortedNodes() {
		switch i := slices.IndexFunc(reports, func(r SeenReport) bool { return r.NodeID == node.ID }); {
		case node.ID == self:
		case i >= 0 && reports[i].Level < state.BaseLevel:
			return false, node.Name
		case i < 0 || reports[i].Age >= reportFresh:
			all = false
		}
	}
	return all, ""
}

// raise raises the cluster to state.BaseLevel once all members support it. An older member would halt
// at that entry, and no node could go back to its release. It works only on the leader.
func (n *Node) raise(ctx context.Context) error {
	s := n.State()
	if !s.Founded() || s.FeatureLevel() >= state.BaseLevel || !n.group.Status().Leading {
		return nil
	}
	if all, _ := supportOf(s, n.opts.Identity.NodeID, n.reports.Relayed()); !all || n.opts.DelaysRaise != nil && n.opts.DelaysRaise() {
		return nil
	}
	n.log.Info("raising the feature level: every member supports it", "from", s.FeatureLevel(), "to", state.BaseLevel)
	err := n.commit(ctx, state.Command{Raise: &state.RaiseCommand{Level: state.BaseLevel, Nodes: slices.Sorted(maps.Keys(s.Nodes))}})
	if n.State().FeatureLevel() >= state.BaseLevel { // another caller may have been first
		return nil
	}
	return err
}

// prepareSetting precedes the commands that some published release does not know. It refuses them
// beside an older member, which might halt.
func (n *Node) prepareSetting(ctx context.Context) error {
	s := n.State()
	if _, older := supportOf(s, n.opts.Identity.NodeID, n.reports.Relayed()); older != "" && s.FeatureLevel() < state.BaseLevel {
		return refuseOlder(older)
	}
	return n.raise(ctx)
}

func refuseOlder(name string) error {
	return state.Refuse(state.CodeOlderMember, "upgrade it first", "%s runs an older raftvip than 1.1.0", name)
}
