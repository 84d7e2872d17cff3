package status

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/view"
)

// unselected reports whether checks with selects_owner fail on a node, which could own all instances
// of a group if they passed.
func unselected(n policy.Node, checks []check.InstanceReport, instances []state.Instance) bool {
	if !slices.ContainsFunc(checks, check.InstanceReport.Unselected) {
		return false
	}
	n.Faults = slices.Clone(n.Faults)
	excused := make(map[string]bool)
	for _, in := range checks {
		n.Faults, excused[in.Name] = slices.DeleteFunc(n.Faults, in.Expects), in.OnlyUnselected()
	}
	// A fault of only some instances counts their addresses as missing.
	missing := n.Coverage.Missing
	if slices.ContainsFunc(instances, func(in state.Instance) bool { return !excused[in.Name] }) {
		missing -= view.CountAddresses(slices.DeleteFunc(slices.Clone(instances), func(in state.Instance) bool { return !excused[in.Name] }))
	}
	eligible, _ := policy.Eligible(n)
	return eligible && missing <= 0
}

func unselectedIn(g api.Group, node string) bool {
	return slices.ContainsFunc(g.Nodes, func(n api.GroupNode) bool { return n.Name == node && n.Unselected })
}
