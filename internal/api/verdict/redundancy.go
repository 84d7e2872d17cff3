package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
)

// The rules in this file ask whether clients stay served after the next failure.

func identities(j *judge) {
	if len(j.Findings) > 0 {
		j.add(api.Degraded, "a member has an identity problem or a diverged state")
	}
}

func voters(j *judge) {
	c := j.Cluster
	if c.Leader == "" { // reports go through the leader, so all members would seem silent
		return
	}
	var lost []string
	for _, n := range j.Nodes {
		switch {
		case n.Role != "voter" && n.Role != "witness":
		case !n.Alive:
			lost = append(lost, n.Name+" is silent")
		case n.DiskFault != "":
			lost = append(lost, n.Name+" cannot write to its disk")
		}
	}
	// A follower that has not asked the leader counts the reports instead.
	tolerates := (c.Voters-1)/2 - len(lost)
	if j.Tiebreak != nil { // a tie-breaker that is not ready has its own cause
		tolerates++
	}
	if c.Tolerates != nil && (j.Tiebreak == nil || j.Tiebreak.Ready) {
		tolerates = *c.Tolerates
	}
	why := strings.Join(lost, ", ")
	if why == "" && 0 < c.Reachable && c.Reachable < c.Voters {
		why = fmt.Sprintf("%d of %d voters answer", c.Reachable, c.Voters)
	}
	switch {
	case tolerates > 0 && why == "":
	case tolerates > 0:
		j.add(api.Degraded, "%s", why)
	case why != "":
		j.add(api.Degraded, "the cluster survives no further loss: %s", why)
	case c.Voters == 1:
		j.add(api.Degraded, "the cluster has only one voter")
	default:
		j.add(api.Degraded, "the cluster of %d voters cannot survive the loss of one", c.Voters)
	}
}

// standbys finds groups that no other node could serve.
func standbys(j *judge) {
	for _, g := range j.Groups {
		if g.Owner == "" || !slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return j.otherMaster(a.Instance) == "" }) {
			continue
		}
		var unfit []string
		others := 0
		for _, n := range g.Nodes {
			if n.Name == g.Owner || j.member(n.Name).Role == "witness" {
				continue
			}
			others++
			if why := j.unfit(g, n); why != "" {
				unfit = append(unfit, why)
			}
		}
		if len(unfit) == others && j.Cluster.Voters > 1 {
			j.add(api.Degraded, "no healthy node can take over from %s: %s", g.Owner, cmp.Or(strings.Join(unfit, "; "), "the other members are witnesses"))
		}
	}
}

// unfit says why a node would not serve a group's clients, or returns "".
func (j *judge) unfit(g api.Group, n api.GroupNode) string {
	if strings.HasPrefix(n.Why, "fault:") {
		return n.Name + " is in " + n.Why
	}
	if !n.Eligible {
		return n.Name + " " + n.Why
	}
	if checks := j.failingIn(g, n.Name); len(checks) > 0 {
		return checks[0] + " fails on " + n.Name
	}
	if m := j.member(n.Name); m.Missing > 0 {
		return n.Name + " " + m.MissingWhy
	}
	return ""
}
