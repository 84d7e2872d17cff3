package commands

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/view"
)

// raisedIn returns trial.Raised for this node.
func (se *Settings) raisedIn(next settings.Node) (groups []string) {
	for _, t := range se.View.Groups() {
		if next.Preferred(se.Node.Self().Name, t.State().Instances).Is {
			groups = append(groups, t.ID)
		}
	}
	return groups
}

// foreseePreference compares the priorities that result from preferring a node. It says when the addresses
// move, or why they do not.
func (se *Settings) foreseePreference(name string, trials []trial) (notes, warnings []string) {
	i := slices.IndexFunc(trials, func(t trial) bool { return t.node.Name == name && t.unasked == "" })
	for _, t := range se.View.Groups() {
		if i < 0 || len(t.State().Instances) == 0 {
			continue
		}
		raised := slices.Contains(trials[i].Raised, t.ID)
		preferred, nodes := se.withPreference(t, trials[i].node.ID, raised)
		for _, n := range nodes {
			if n.ID != preferred.ID && !n.Witness && n.Priority >= preferred.Priority {
				warnings = append(warnings, fmt.Sprintf("--prefer moves nothing: %s has priority %d, and %s has %d; see priority and state MASTER in their files, and failing checks",
					name, preferred.Priority, n.Name, n.Priority))
			}
		}
		if note := comingMove(se.View, t, preferred, nodes); note != "" {
			notes = append(notes, note)
		}
	}
	return slices.Compact(notes), slices.Compact(warnings)
}

// withPreference returns a group's nodes as they will report once the preference has passed to one of them.
func (se *Settings) withPreference(t view.Group, id string, raised bool) (preferred policy.Node, nodes []policy.Node) {
	reports := se.View.Reports()
	nodes = se.View.Reporting(t, reports)
	for i, n := range nodes {
		report := health.In(t.ID, reports)[n.ID].Check.Unpreferred()
		if n.ID == id && raised {
			report = report.Preferring()
		}
		if nodes[i].Priority = report.Priority; n.ID == id {
			preferred = nodes[i]
		}
	}
	return preferred, nodes
}

// comingMove says when a node will take a group from its owner by priority, or returns "".
func comingMove(v *view.View, t view.Group, to policy.Node, nodes []policy.Node) string {
	holder := v.OwnerID(t)
	ranked := policy.Rank(nodes, holder)
	if best := len(ranked) > 0 && ranked[0] == to.ID; !best || to.ID == holder || to.NoPreempt {
		return ""
	}
	wait := display.Duration((to.MasterDown + to.PreemptDelay + time.Second).Truncate(time.Second))
	if to.JustStarted != "" {
		return fmt.Sprintf("the addresses move to %s in %s or a little later, because its service or its daemon has just started", to.Name, wait)
	}
	return fmt.Sprintf("the addresses move to %s in about %s", to.Name, wait)
}
