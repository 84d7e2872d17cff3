package verdict

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// The rules in this file ask whether clients are served now.

// notInCluster is the text of a node that has not joined. Its argument says what the node waits for.
const notInCluster = "this node is not in a cluster: %s"

func ownership(j *judge) {
	leaderless := j.Cluster.Leader == "" && !j.Standalone && !slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.StandIn })
	if leaderless {
		j.Add(noLeader, j.Node.Name, "this node knows no leader")
	}
	switch phase := j.unlessFenced(cmp.Or(j.Removal, j.Phase)); {
	case j.Phase != "" && leaderless:
		j.Add(noCluster, j.Node.Name, notInCluster, phase)
		return
	case j.Phase != "":
		j.Add(joining, j.Node.Name, notInCluster, phase)
	}
	groups, names := j.unowned(leaderless)
	for i, g := range groups {
		unserved := slices.DeleteFunc(slices.Clone(g.Addresses), func(a api.Address) bool { return j.otherMaster(a.Instance) != "" })
		why, group := j.withMissingRole(g, j.unlessFenced(g.Why)), names[i]
		if masterless := j.withoutOtherMaster(g); len(masterless) > 0 {
			j.judgeMasterless(g, strings.Join(masterless, ", "), why).Groups = group
		}
		switch {
		case len(g.Addresses) == 0 && (!leaderless || len(g.Addressless) > 0):
		case len(g.Addresses) == 0:
			j.Add(noCluster, j.Node.Name, "%s", why).Groups = group
		case len(unserved) == 0:
			k := vrrpNoOwner
			if g.Unknown {
				k = vrrpOwnerUnknown
			}
			j.Add(k, "", "%s serves %s, and no node could take over: %s", j.otherMaster(g.Addresses[0].Instance), named(g.Addresses), why).Groups = group
		case j.peerMayServeUnheard(unserved):
			j.Add(vrrpNoOwner, "", "only a VRRP peer can serve %s, and this node cannot hear whether it does: %s", named(unserved), why).Groups = group
		case g.Unknown && j.noneEligible(g):
			p := j.Add(noneEligible, "", "no node serves %s: no node is eligible", named(unserved))
			p.Groups, p.Fix = group, cmp.Or(j.undrainFix(g, undrainToServe), p.Fix)
		case g.Unknown:
			j.Add(ownerUnknown, "", "this node cannot tell who serves %s: %s", named(unserved), why).Groups = group
		default:
			p := j.Add(noOwner, "", "no node serves %s: %s", named(unserved), why)
			p.Groups, p.Fix = group, j.undrainFix(g, undrainToServe)
		}
	}
}

// withoutOtherMaster returns a group's instances without addresses that no other VRRP router has.
func (j *judge) withoutOtherMaster(g api.Group) []string {
	return slices.DeleteFunc(slices.Clone(g.Addressless), func(instance string) bool { return j.otherMaster(instance) != "" })
}

// judgeMasterless reports instances without addresses whose group has no known owner.
func (j *judge) judgeMasterless(g api.Group, instances, why string) *api.Problem {
	switch {
	case g.Unknown && j.noneEligible(g):
		return j.Add(noneEligible, "", "no node is the master of %s: no node is eligible", instances)
	case g.Unknown:
		return j.Add(ownerUnknown, "", "this node cannot tell who is the master of %s: %s", instances, why)
	}
	p := j.Add(noOwner, "", "no node is the master of %s: %s", instances, why)
	p.Fix = j.undrainFix(g, undrainToServe)
	return p
}

// unowned returns the groups without a known owner, and their names. Without a leader all of them
// have one cause, so those that are alike are merged.
func (j *judge) unowned(leaderless bool) (groups []api.Group, names [][]string) {
	for _, g := range j.Groups {
		switch last := len(groups) - 1; {
		case g.Owner != "":
		case leaderless && last >= 0 && groups[last].Unknown == g.Unknown:
			groups[last].Addresses, names[last] = slices.Concat(groups[last].Addresses, g.Addresses), append(names[last], g.Name)
			groups[last].Addressless = slices.Concat(groups[last].Addressless, g.Addressless)
		default:
			groups, names = append(groups, g), append(names, []string{g.Name})
		}
	}
	return groups, names
}

// noneEligible reports whether the members' reports rule out any owner. A follower that has not
// asked the leader learns of an outage this way.
func (j *judge) noneEligible(g api.Group) bool {
	if j.peerAway() && j.Tiebreak.IsRouted() && j.Tiebreak.Away.MayServe {
		return false
	}
	return j.member(j.Cluster.Leader).Alive && !slices.ContainsFunc(g.Nodes, func(n api.GroupNode) bool { return n.Eligible })
}

// addressFaults finds addresses that are missing on their owner, or present elsewhere.
func addressFaults(j *judge) {
	for _, g := range j.Groups {
		for _, t := range g.Troubles { // the first group lists those of all groups
			switch {
			case t.Kind == api.TroubleDown:
				p := j.Add(addressDown, t.Node, "%s is the owner, but %s", t.Node, t.Why)
				p.Groups, p.Fix = j.groups(func(g api.Group) bool { return g.Owner == t.Node }), j.separateFix(g)
			case t.Address.IsValid():
				j.locate(j.Add(strayCopy, t.Node, "%s ANSWERS FOR %s even when it is not the owner: %s", t.Node, t.Address, t.Why), t.Address, "")
			default:
				j.Add(notRemoved, t.Node, "%s: %s", t.Node, t.Why)
			}
		}
		for _, a := range g.Addresses {
			if ip := a.Prefix.Addr(); a.Problem != "" {
				p := j.Add(addressProblem, j.Node.Name, "%s: %s", ip, a.Problem)
				p.Address, p.Interface, p.Groups = ip, a.Link, []string{g.Name}
			}
		}
	}
	for _, n := range j.Nodes {
		for _, f := range n.Foreign {
			j.locate(j.Add(foreignCopy, n.Name, "%s: %s", n.Name, f.Why), f.Prefix.Addr(), f.Link)
		}
		if n.Missing > 0 && !n.Unselected {
			j.Add(cannotAdd, n.Name, "%s is not preferred as owner because it %s", n.Name, n.MissingWhy)
		}
	}
}

// serviceFailover finds a pair whose nodes hear each other only on the LAN, where they cannot compare their services.
func serviceFailover(j *judge) {
	t := j.Tiebreak
	if t == nil || t.Mode != string(state.TiebreakLAN) || t.Away == nil || !t.Away.Runs {
		return
	}
	for _, g := range j.Groups {
		if g.Owner != "" && len(j.servicesOf(j.Node.Name, g.Name)) > 0 {
			j.Add(noServiceFailover, g.Owner, "services do not fail over from %s while the daemons cannot connect", g.Owner).Groups = []string{g.Name}
		}
	}
}

func announcers(j *judge) {
	for _, n := range j.Nodes {
		for _, a := range n.Announcers {
			add := func(applies bool, k *Kind, format string, args ...any) {
				if applies && n.Alive {
					j.Add(k, n.Name, format, args...).Groups = j.groups(func(g api.Group) bool { return j.includes(g, a.Instance) })
				}
			}
			add(a.Wanted && !a.Here && a.Holder != "", deliveredElsewhere, "the network delivers the addresses of %s to %s, not to the owner %s", a.Instance, a.Holder, n.Name)
			add(a.Wanted && a.Error != "", announcerFails, "announcer %s fails for %s on the owner %s: %s", a.Announcer, a.Instance, n.Name, a.Error)
			add(!a.Wanted && a.Unready != "", announcerUnready, "%s: %s is not ready to take over the addresses of %s: %s", n.Name, a.Announcer, a.Instance, a.Unready)
			add(a.Warning != "", announcerWarning, "%s: %s: %s", n.Name, a.Announcer, a.Warning)
		}
	}
}

// ownerChecks finds failing checks on an owner. With a weight they move nothing if the other nodes
// are no better, although the service may be dead.
func ownerChecks(j *judge) {
	for _, g := range j.Groups {
		for _, name := range j.failingIn(g, g.Owner) {
			p := j.Add(checkFails, g.Owner, "%s fails on the owner %s", name, g.Owner)
			p.Groups, p.Fix = []string{g.Name}, j.separateFix(g)
		}
	}
}
