package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// The rules in this file ask whether clients stay served after the next failure.

func tiebreak(j *judge) {
	if j.Tiebreak == nil {
		return
	}
	if j.peerAway() && j.Tiebreak.Away.MayServe {
		j.doubtOwnOutages()
	}
	k := tiebreakUnready
	if j.Tiebreak.Ready {
		k = tiebreakWarning
	}
	for i, p := range j.Tiebreak.Problems {
		aboutPeer := i == 0 && j.peerAway()
		if aboutPeer && j.Tiebreak.Away.Unreplaced {
			j.Add(ownerUnreplaced, "", "%s", p.What).Fix = p.Fix
			continue
		}
		added := j.Add(k, "", "%s", p.What)
		drainedNodeStarts := slices.ContainsFunc(p.Awaits, func(name string) bool { return inMaintenance(j.member(name)) })
		added.Fix, added.Planned = p.Fix, aboutPeer && j.drainedPeerIsOff() || drainedNodeStarts
	}
}

// peerAway reports whether a pair lacks a node. The tie-breaker's problem then says all that follows from it.
func (j *judge) peerAway() bool { return j.Tiebreak != nil && j.Tiebreak.Away != nil }

func votes(n api.Node) bool { return n.Role == "voter" || n.Role == "witness" }

func voters(j *judge) {
	c := j.Cluster
	if c.Leader == "" || j.peerAway() { // reports go through the leader, so all members would seem silent
		return
	}
	var lost []string
	for _, n := range j.Nodes {
		k, age := memberSilent, display.Duration(seconds(n.ReportAge).Round(100*time.Millisecond))
		if votes(n) && !n.Alive {
			k, lost = voterSilent, append(lost, n.Name+" does not respond")
		} else if votes(n) && n.DiskFault != "" {
			lost = append(lost, n.Name+" cannot write to its disk")
		}
		switch {
		case n.Alive, n.ReportAge < 0 && !votes(n):
		case n.ReportAge < 0:
			j.Add(k, n.Name, "%s has not reported yet", n.Name)
		case n.Answers:
			j.Add(k, n.Name, "%s answers this node, but has not reached %s for %s", n.Name, c.Leader, age)
		default:
			j.Add(k, n.Name, "%s has not responded for %s", n.Name, age)
		}
	}
	// A follower that has not asked the leader counts the reports instead.
	tolerates := (c.Voters-1)/2 - len(lost)
	if j.Tiebreak != nil { // a tie-breaker that is not ready is a problem of its own
		tolerates++
	}
	if c.Tolerates != nil && (j.Tiebreak == nil || j.Tiebreak.Ready) {
		tolerates = *c.Tolerates
	}
	why := strings.Join(lost, ", ")
	if 0 < c.Reachable && c.Reachable < c.Voters {
		answer := fmt.Sprintf("%d of %d nodes answer", c.Reachable, c.Voters)
		j.Add(votersMissing, "", "%s; further failures tolerated: %d", answer, tolerates).Planned = j.onlyDrainedVotersLost()
		why = cmp.Or(why, answer)
	}
	switch {
	case tolerates > 0:
	case why != "":
		j.Add(lastMajority, "", "the cluster survives no further loss: %s", why).Planned = j.onlyDrainedVotersLost()
	case c.Voters == 1:
		j.judgeOnlyVoter()
	case c.Voters == 2 && j.Tiebreak == nil:
		j.Add(twoVoters, "", "this cluster has two nodes, and survives a failure only if both can own addresses and have a tie-breaker")
	default:
		j.Add(noReserve, "", "the cluster of %d nodes cannot survive the loss of one", c.Voters).Fix = hint.Plain("see the STATE of each node in raftvip status")
	}
	for _, g := range j.Groups {
		if 0 < g.Voters && g.Voters < c.Voters {
			j.Add(groupLacksVoters, "", "group %s has only %d of %d nodes so far; it tolerates fewer failures", g.Name, g.Voters, c.Voters).Groups = []string{g.Name}
		}
	}
}

// judgeOnlyVoter judges a cluster whose addresses only a VRRP peer could take over.
func (j *judge) judgeOnlyVoter() {
	routers, allHybrid := j.hybridRouters()
	switch {
	case j.Config.Migrating:
		j.Add(oneVoter, "", "%sthe migration is half done", j.besideVRRP()).Fix = hint.Run("to print the line for the next machine, run", "raftvip migrate")
	case !allHybrid || slices.ContainsFunc(routers, lacksPeer):
		p := j.Add(oneVoter, "", "%sthis cluster has one node and cannot survive its failure", j.besideVRRP())
		if allHybrid && len(j.Nodes) == 1 {
			p.Fix = hint.Plain(`check that the VRRP peer runs; this node hears it only as master, see docs/hybrid.md "Status"`)
		}
	case slices.ContainsFunc(routers, func(v api.VirtualRouter) bool { return v.Up }):
		j.backupUnknown(routers)
	}
}

// standbys finds groups that no other node could serve.
func standbys(j *judge) {
	for _, g := range j.Groups {
		servesSome := len(j.withoutOtherMaster(g)) > 0 || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return j.otherMaster(a.Instance) == "" })
		if g.Owner == "" || j.peerAway() || !servesSome {
			continue
		}
		var unfit []string
		others, drained := 0, 0
		for _, n := range g.Nodes {
			if n.Name == g.Owner || j.member(n.Name).Role == "witness" {
				continue
			}
			others++
			if inMaintenance(j.member(n.Name)) {
				drained++
			}
			if why := j.unfit(g, n); why != "" {
				unfit = append(unfit, why)
			}
		}
		if len(unfit) == others && j.Cluster.Voters > 1 {
			why := cmp.Or(strings.Join(unfit, "; "), "the other members are witnesses")
			p := j.Add(noStandby, "", "no healthy node can take over from %s: %s", g.Owner, why)
			p.Groups, p.Fix, p.Planned = []string{g.Name}, j.undrainFix(g, undrainAdvice), others > 0 && drained == others
		}
	}
}

// undrainFix returns the advice for a node that is drained in a group. It prefers one that runs.
func (j *judge) undrainFix(g api.Group, advice func(node string) hint.Hint) (fix hint.Hint) {
	for _, n := range j.Nodes {
		switch {
		case !n.Drained && !slices.Contains(n.DrainedIn, g.Name):
		case n.Alive:
			return advice(n.Name)
		case fix.IsZero():
			fix = undrainAdvice(n.Name)
		}
	}
	return fix
}

// unfit says why a node would not serve a group's clients, or returns "".
func (j *judge) unfit(g api.Group, n api.GroupNode) string {
	if Fenced(j.Findings, j.member(n.Name).ID) {
		return n.Name + " has an identity problem"
	}
	if !n.Eligible && !n.Unselected {
		return n.Name + " " + n.Why
	}
	if checks := j.failingIn(g, n.Name); len(checks) > 0 {
		return checks[0] + " fails on " + n.Name
	}
	if m := j.member(n.Name); m.Missing > 0 && !n.Unselected {
		return n.Name + " " + m.MissingWhy
	}
	return ""
}
