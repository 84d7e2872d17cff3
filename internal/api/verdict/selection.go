package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/check"
)

// The rules in this file ask whether each address is on the node that has its role.

// selectors judges the owners' checks with selects_owner. Only one with a weight can fail there:
// without a weight the group has no owner, which is an outage already.
func selectors(j *judge) {
	for _, g := range j.Groups {
		selectsAll := j.passesEverywhere(g)
		for _, t := range j.selectorsIn(g, g.Owner) {
			switch {
			case t.Failing():
				p := j.Add(ownerUnselected, g.Owner, "%s serves %s without having the role: %s %s fails there", g.Owner, subjectOf(g), t.Kind, t.Name)
				p.Groups, p.Fix = []string{g.Name}, j.separateFix(g)
			case selectsAll(t.Name):
				j.Add(allSelected, "", "%s %s should select the owner, but passes on every node", t.Kind, t.Name).Groups = []string{g.Name}
			}
		}
	}
}

// selectorsIn returns a node's checks with selects_owner for the addresses of a group that the cluster serves.
func (j *judge) selectorsIn(g api.Group, node string) (terms []check.Term) {
	for _, in := range j.member(node).Checks {
		clusterServes := g.NeedsOwner() && j.includes(g, in.Name) && j.otherMaster(in.Name) == ""
		for _, t := range in.Terms {
			if t.SelectsOwner && clusterServes {
				terms = append(terms, t)
			}
		}
	}
	return terms
}

// withMissingRole adds the check that keeps a running node from owning to the reason why a group has no owner.
func (j *judge) withMissingRole(g api.Group, why string) string {
	for _, n := range j.Nodes {
		for _, t := range j.selectorsIn(g, n.Name) {
			if name := t.Kind + " " + t.Name; n.Alive && t.Failing() && !strings.Contains(why, name) {
				return fmt.Sprintf("%s; %s fails on %s", why, name, n.Name)
			}
		}
	}
	return why
}

// passesEverywhere returns a test of whether a check selects each of several nodes.
func (j *judge) passesEverywhere(g api.Group) func(name string) bool {
	var byNode memo[string, []check.Term]
	return func(name string) bool {
		passes := func(t check.Term) bool { return t.Name == name && t.Known && !t.Failing() }
		selected := 0
		for _, n := range j.Nodes {
			terms := byNode.get(n.Name, func() []check.Term { return j.selectorsIn(g, n.Name) })
			if n.Alive && slices.ContainsFunc(terms, passes) {
				selected++
			} else if n.Role != "witness" {
				return false
			}
		}
		return selected > 1
	}
}

// awaitsRole reports whether a virtual router is in fault only by checks with selects_owner.
func awaitsRole(v api.VirtualRouter) bool {
	return v.Check != nil && v.Check.OnlyUnselected() && v.Why == strings.Join(v.Check.Faults, "; ")
}

// separateFix advises "ownership separate" if the checks want the instances of one owner on different
// nodes.
func (j *judge) separateFix(g api.Group) hint.Hint {
	if g.Name != state.DefaultGroup {
		return noFix
	}
	return j.separate.get(g.Owner, func() hint.Hint { return j.adviseSeparate(g) })
}

func (j *judge) adviseSeparate(g api.Group) hint.Hint {
	owner := j.member(g.Owner)
	for _, other := range j.Nodes {
		if here, there := j.passesOnlyOn(g, owner, other), j.passesOnlyOn(g, other, owner); other.Alive && here != "" && there != "" {
			return hint.Say("the checks want %s on %s and %s on %s", here, owner.Name, there, other.Name).
				Run(`write "ownership separate" into the raft block on every node, and run`, "raftvip reload")
		}
	}
	return noFix
}

// passesOnlyOn names an instance of a group whose checks pass on node a and fail on node b, or returns "".
func (j *judge) passesOnlyOn(g api.Group, a, b api.Node) string {
	fails := make(map[string]bool)
	for _, in := range b.Checks {
		fails[in.Name] = slices.ContainsFunc(in.Terms, check.Term.Failing)
	}
	for _, in := range a.Checks {
		if fails[in.Name] && j.includes(g, in.Name) && !slices.ContainsFunc(in.Terms, check.Term.Failing) {
			return in.Name
		}
	}
	return ""
}
