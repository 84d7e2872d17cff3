package verdict

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// removedFix is the next step on a node that was removed.
var removedFix = hint.Plain(state.RemovedRefusal(state.RemovedNode{}).Hint)

// nextSteps replaces the general fixes that would mislead in this state. It runs after all rules.
func nextSteps(j *judge) {
	admitted := slices.IndexFunc(j.Nodes, func(n api.Node) bool { return n.Name != j.Node.Name })
	wasRemoved := j.Removal != "" && !j.isFencedOff()
	for i := range j.list {
		switch p := &j.list[i]; {
		case wasRemoved && (p.Code == noCluster.code || p.Code == joining.code):
			p.Fix = removedFix
		case p.Code == ownerUnknown.code && (noQuorum.In(j.list) || leftOut.In(j.list)): // their fixes bring the addresses back
			p.Fix = noFix
		case (p.Code == ownerUnknown.code || p.Code == noOwner.code) && j.awaitsUndrain(): // the tie-breaker's hint comes first
			p.Fix = noFix
		case p.Code == voterSilent.code:
			p.Fix = j.silentVoterFix(j.member(p.Node))
		case p.Fix == oneVoter.fix && admitted >= 0:
			p.Fix = admittedFix(j.Nodes[admitted])
		case advisesRestart(*p) && j.needsDaemonOf(p.Node):
			p.Fix = p.Fix.Under("a restart of raftvip on " + p.Node + " can interrupt clients now, because no other node could serve meanwhile;")
		}
	}
}

// awaitsUndrain reports whether the node that is left of a pair would serve after an undrain.
func (j *judge) awaitsUndrain() bool {
	return j.peerAway() && len(j.Tiebreak.Problems) > 0 && j.Tiebreak.Problems[0].Fix == UndrainAlone(j.Node.Name, *j.Tiebreak.Away)
}

// silentVoterFix says how to bring a node of three or more back. It also covers an owner that has lost that node together
// with its clients, and keeps its majority over another card. Beside a dead node a stop of the owner ends all service,
// so that advice needs a sign, and comes last.
func (j *judge) silentVoterFix(silent api.Node) hint.Hint {
	if silent.Role == "witness" || silent.Drained || j.Cluster.Voters < 3 {
		return noFix
	}
	fix := OrReplace(hint.Say("start %s or its daemon (systemctl start raftvip), or repair the link to it", silent.Name), silent.Name)
	if couldOwn := len(silent.DrainedIn) == 0; couldOwn && j.leaderMayBeCutOff(silent) {
		fix = hint.Say("%s; only if the daemon of %s runs and reaches another node, but clients get no answer, "+
			"run on %s: systemctl stop raftvip; start it again if no node takes over", fix, silent.Name, j.Cluster.Leader)
	}
	return fix
}

// OrReplace ends the advice for a silent node. The replacement counts as a risk, because it removes that node.
func OrReplace(first hint.Hint, node string) hint.Hint {
	return first.Risk("only if "+node+" is off for good, run", "raftvip token create --replace "+node)
}

// leaderMayBeCutOff reports whether the leader owns, and there is a sign that it may have lost its clients or its backends.
// A silent node that answers this one is such a sign, because a link has failed and no machine.
func (j *judge) leaderMayBeCutOff(silent api.Node) bool {
	isSign := func(p api.Problem) bool {
		failsOnLeader := p.Node == j.Cluster.Leader && (p.Code == checkFails.code || p.Code == ownerServiceDown.code)
		return failsOnLeader || p.Code == CardLayout.code
	}
	leaderOwns := slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Owner == j.Cluster.Leader })
	return leaderOwns && (silent.Answers || slices.ContainsFunc(j.list, isSign))
}

// advisesRestart reports whether a problem has the fix of its kind, and that fix restarts the daemon of the problem's node.
func advisesRestart(p api.Problem) bool {
	k := kinds[p.Code]
	return slices.Contains([]*Kind{guardOff, ownAddressLost, logOutputLost}, k) && p.Fix == k.fixFor(p.Node)
}

// needsDaemonOf reports whether some address could be silent while the daemon of a node restarts.
func (j *judge) needsDaemonOf(node string) bool {
	lacksVotes := slices.ContainsFunc([]*Kind{lastMajority, oneVoter, twoVoters, noReserve, tiebreakUnready}, func(k *Kind) bool { return k.In(j.list) })
	lacksSuccessor := func(g api.Group) bool {
		succeeds := func(n api.GroupNode) bool { return n.Name != node && n.Eligible && j.unfit(g, n) == "" }
		return g.Owner == node && g.NeedsOwner() && !slices.ContainsFunc(g.Nodes, succeeds)
	}
	return lacksVotes || j.Cluster.Voters > 1 && slices.ContainsFunc(j.Groups, lacksSuccessor)
}

func admittedFix(n api.Node) hint.Hint {
	if n.Alive {
		return hint.Say("%s counts when it has caught up", n.Name).Run("if this lasts, run", "raftvip doctor")
	}
	return hint.Say("%s is admitted, but does not answer", n.Name).Run("to start its daemon, run on "+n.Name, "systemctl enable --now raftvip")
}

// FormerMember reports whether the node of a status was removed, or left out of a recovery. Its view of the cluster is out of date.
func FormerMember(st *api.Status) bool {
	return st.Removal != "" ||
		slices.ContainsFunc(st.Findings, func(f identity.Finding) bool { return f.Node == st.Node.ID && f.Kind == identity.FindingSuperseded })
}

// NoHealthyStandby reports whether the owner's successors all have a fault, even if one would get the addresses.
func NoHealthyStandby(problems []api.Problem) bool { return noStandby.In(problems) }
