package verdict

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// rollbacks names a recovery where nodes that were rolled back leave no member that could replace them.
// It runs last, because it withdraws the advice that needs such a member.
func rollbacks(j *judge) {
	isBack := func(id string) bool {
		return slices.ContainsFunc(j.Findings, func(f identity.Finding) bool { return f.Node == id && f.Kind == identity.FindingRolledBack })
	}
	var all, back []string
	for _, n := range j.Nodes {
		if all = append(all, n.Name); isBack(n.ID) {
			back = append(back, n.Name)
		}
	}
	switch {
	case j.Cluster.Leader != "":
	case 2*len(back) > len(all):
		effects := []*Kind{noOwner, noneEligible, ownerUnknown, tiebreakUnready}
		j.list = slices.DeleteFunc(j.list, func(p api.Problem) bool { return slices.Contains(effects, kinds[p.Code]) })
		for i, p := range j.list {
			if kinds[p.Code] == identityConflict {
				j.list[i].Fix = noFix
			}
		}
		p := j.Add(noOwner, "", "no node can own: %s were rolled back to snapshots", strings.Join(back, " and "))
		p.Fix = hint.Risk("on one node, run", "raftvip recover --i-know "+strings.Join(all, ","))
	case isBack(j.Node.ID):
		for i, p := range j.list {
			if kinds[p.Code] == tiebreakUnready {
				j.list[i].Fix = hint.Plain("see raftvip status on the peer").Risk("if that machine is lost for good, run here", "raftvip recover")
			}
		}
	}
}
