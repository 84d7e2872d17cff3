package verdict

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// removedFix is the next step on a node that was removed.
var removedFix = state.RemovedRefusal(state.RemovedNode{}).Hint

// nextSteps replaces the general fixes that would mislead in this state. It runs after all rules.
func nextSteps(j *judge) {
	admitted := slices.IndexFunc(j.Nodes, func(n api.Node) bool { return n.Name != j.Node.Name })
	wasRemoved := j.Removal != "" && !j.isFencedOff()
	for i := range j.List {
		switch p := &j.List[i]; {
		case wasRemoved && (p.Code == noCluster.code || p.Code == joining.code):
			p.Fix = removedFix
		case p.Code == ownerUnknown.code && (NoQuorum.In(j.List) || leftOut.In(j.List)): // their fixes bring the addresses back
			p.Fix = ""
		case p.Code == voterSilent.code:
			p.Fix = j.silentVoterFix(j.member(p.Node))
		case p.Fix == oneVoter.fix && admitted >= 0:
			p.Fix = admittedFix(j.Nodes[admitted])
		}
	}
}

// silentVoterFix covers an owner that has lost a node together with its clients, and keeps its majority over another card.
func (j *judge) silentVoterFix(silent api.Node) string {
	leaderOwns := slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Owner == j.Cluster.Leader })
	couldOwn := silent.Role != "witness" && !silent.Drained && len(silent.DrainedIn) == 0
	if !couldOwn || j.Cluster.Voters < 3 || !leaderOwns {
		return ""
	}
	return fmt.Sprintf("start %s, or repair the link to it; if its daemon runs and reaches another voter, but clients get no answer, "+
		"run on %s: systemctl stop raftvip; start it again if no node takes over", silent.Name, j.Cluster.Leader)
}

func admittedFix(n api.Node) string {
	if n.Alive {
		return n.Name + " gets its vote when it has caught up; if this lasts, run: raftvip doctor"
	}
	return n.Name + " is admitted, but does not answer; to start its daemon, run on " + n.Name + ": systemctl enable --now raftvip"
}

// FormerMember reports whether the node of a status was removed, or left out of a recovery. Its view of the cluster is out of date.
func FormerMember(st *api.Status) bool {
	return st.Removal != "" ||
		slices.ContainsFunc(st.Findings, func(f identity.Finding) bool { return f.Node == st.Node.ID && f.Kind == identity.FindingSucceeded })
}

// NoHealthyStandby reports whether the owner's successors all have a fault, even if one would get the addresses.
func NoHealthyStandby(problems []api.Problem) bool { return noStandby.In(problems) }
