package verdict

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
)

// Awaited says what is missing before another node may be restarted, or "" if nothing is. It asks for no healthy
// status, which some sites never have. allowIneligible accepts that the node which answered cannot own.
func Awaited(st api.Status, allowIneligible bool) string {
	if i := slices.IndexFunc(st.Problems, func(p api.Problem) bool { return p.Code == startupDelay.Code() }); i >= 0 {
		return st.Problems[i].Text
	}
	if st.Standalone {
		return ""
	}
	var self api.Node
	if i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.ID == st.Node.ID }); i >= 0 {
		self = st.Nodes[i]
	}
	c, isWitness := st.Cluster, self.Role == "witness"
	canSpareOne := c.Tolerates != nil && *c.Tolerates > 0
	isStandby := self.Eligible || self.Unselected
	switch {
	case self.Role != "voter" && !isWitness:
		return cmp.Or(st.Phase, st.Node.Name+" has no vote")
	case c.Leader == "":
		return st.Node.Name + " knows no leader"
	case !self.Alive:
		return "the leader has no report of " + self.Name
	case !canSpareOne && c.Reachable != c.Voters:
		return fmt.Sprintf("only %d of %d voters answer", c.Reachable, c.Voters)
	case st.Tiebreak != nil && st.Tiebreak.Pending:
		return "the pair's tie-breaker is not in force"
	case !isStandby && !isWitness && !allowIneligible:
		return self.Name + " cannot own: " + self.Why
	}
	return ""
}
