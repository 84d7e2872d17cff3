package verdict

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/display"
)

// The rules in this file ask whether clients are served now.

const (
	// conflictFresh is how long another machine's use of an owned address is an outage. It is shown
	// for longer.
	conflictFresh = 30 * time.Second
	// overlapFresh replaces it between two members that are in contact, and so agree on the owner. A node reports
	// further claims only every 5 s.
	overlapFresh = 7 * time.Second
	// mismatchFresh is how long a mismatch in another router's advertisements is shown. At all but
	// the longest VRRP intervals, a lasting mismatch recurs within that time.
	mismatchFresh = time.Minute
)

func ownership(j *judge) {
	leaderless := j.Cluster.Leader == "" && !j.Standalone && !slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.StandIn })
	if leaderless {
		j.Add(NoLeader, j.Node.Name, "this node knows no leader")
	}
	switch phase := j.unlessFenced(cmp.Or(j.Removal, j.Phase)); {
	case j.Phase != "" && leaderless:
		j.Add(noCluster, j.Node.Name, "this node is not in a cluster: %s", phase)
		return
	case j.Phase != "":
		j.Add(joining, j.Node.Name, "this node is not in a cluster: %s", phase)
	}
	groups, names := j.unowned(leaderless)
	for i, g := range groups {
		unserved := slices.DeleteFunc(slices.Clone(g.Addresses), func(a api.Address) bool { return j.otherMaster(a.Instance) != "" })
		why, group := j.withMissingRole(g, j.unlessFenced(g.Why)), names[i]
		switch {
		case len(g.Addresses) == 0 && !leaderless:
		case len(g.Addresses) == 0:
			j.Add(noCluster, j.Node.Name, "%s", why).Groups = group
		case len(unserved) == 0:
			k := vrrpNoOwner
			if g.Unknown {
				k = vrrpOwnerUnknown
			}
			j.Add(k, "", "only %s can serve %s: %s", j.otherMaster(g.Addresses[0].Instance), named(g.Addresses), why).Groups = group
		case j.keepalivedMayServe(unserved):
			j.Add(vrrpNoOwner, "", "only keepalived can serve %s, and this node cannot hear whether it does: %s", named(unserved), why).Groups = group
		case g.Unknown && j.noneEligible(g):
			j.Add(noneEligible, "", "no node serves %s: no node is eligible", named(unserved)).Groups = group
		case g.Unknown:
			j.Add(ownerUnknown, "", "this node knows no owner of %s: %s", named(unserved), why).Groups = group
		default:
			p := j.Add(noOwner, "", "no node serves %s: %s", named(unserved), why)
			p.Groups, p.Fix = group, j.undrainFix(g)
		}
	}
}

// unowned returns the groups without a known owner, and their names. Without a leader all of them
// have one cause, so those that are alike are merged.
func (j *judge) unowned(leaderless bool) (groups []api.Group, names [][]string) {
	for _, g := range j.Groups {
		switch last := len(groups) - 1; {
		case g.Owner != "":
		case leaderless && last >= 0 && groups[last].Unknown == g.Unknown:
			groups[last].Addresses, names[last] = slices.Concat(groups[last].Addresses, g.Addresses), append(names[last], g.Name)
		default:
			groups, names = append(groups, g), append(names, []string{g.Name})
		}
	}
	return groups, names
}

// keepalivedMayServe reports whether the other machine of a half-done migration may serve all addresses unheard.
func (j *judge) keepalivedMayServe(all []api.Address) bool {
	wouldHear := func(a api.Address) bool {
		return !slices.ContainsFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.Instance == a.Instance && v.Deaf })
	}
	return j.Cluster.Voters == 1 && j.Config.Migrating && !slices.ContainsFunc(all, wouldHear)
}

// noneEligible reports whether the members' reports rule out any owner. A follower that has not
// asked the leader learns of an outage this way.
func (j *judge) noneEligible(g api.Group) bool {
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

func conflicts(j *judge) {
	for _, n := range j.Nodes {
		for _, c := range n.Claims {
			j.locate(j.addClaim(n, c), c.Address, c.Link)
		}
		for _, c := range n.AddressClaims {
			j.locate(j.Add(duplicateNodeIP, n.Name, "%s", c.Seen), c.Address, c.Link)
		}
	}
}

// addClaim judges a claim that a node has heard as the owner.
func (j *judge) addClaim(n api.Node, c api.Claim) *api.Problem {
	// A machine that was paused may have a clock that lags.
	age := j.now.Sub(c.Last) + seconds(n.ClockOffset-j.member(j.Node.Name).ClockOffset)
	inContact := n.Alive && j.member(c.Member).Alive
	switch {
	case c.Member == "" && age < conflictFresh:
		return j.Add(addressConflict, n.Name, "%s; %s owns and defends the address", c.Seen, n.Name)
	case c.Member == "":
		return j.Add(pastConflict, n.Name, "%s; %s owns and defends the address", c.Seen, n.Name)
	case age >= conflictFresh, inContact && age >= overlapFresh:
		return j.Add(pastOverlap, n.Name, "%s and %s both answered for %s, last at %s", n.Name, c.Member, c.Address, display.UTC(c.Last))
	}
	p := j.Add(twoOwners, n.Name, "TWO NODES CLAIM %s: %s owns it, and %s", c.Address, n.Name, c.Seen)
	p.Fix = "if this lasts, stop raftvip on " + c.Member + ", and check its interfaces"
	return p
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
					j.Add(k, n.Name, format, args...).Groups = j.groups(func(g api.Group) bool { return includes(g, a.Instance) })
				}
			}
			add(a.Wanted && !a.Here && a.Holder != "", deliveredElsewhere, "the network delivers the addresses of %s to %s, not to the owner %s", a.Instance, a.Holder, n.Name)
			add(a.Wanted && a.Error != "", announcerFails, "announcer %s fails for %s on the owner %s: %s", a.Announcer, a.Instance, n.Name, a.Error)
			add(!a.Wanted && a.Unready != "", announcerUnready, "%s: %s is not ready to take over the addresses of %s: %s", n.Name, a.Announcer, a.Instance, a.Unready)
			add(a.Warning != "", announcerWarning, "%s: %s: %s", n.Name, a.Announcer, a.Warning)
		}
	}
}

// routers judges the instances that speak VRRP. Only those with "vrrp only" list addresses.
func routers(j *judge) {
	here := j.Node.Name
	for _, v := range j.VRRP {
		fault := vrrpFault
		if v.Mode == "only" {
			fault = vrrpOnlyFault
			j.Add(vrrpOnly, here, "vrrp %s: %s", v.Instance, v.Guarantee)
		}
		missing := slices.DeleteFunc(slices.Clone(v.Addresses), func(a api.Address) bool { return a.State == "present" })
		switch {
		case v.Up && len(missing) > 0:
			j.Add(vrrpAddressDown, here, "%s is the VRRP master, but does not serve %s", here, named(missing))
		case v.State == "fault" && !awaitsRole(v):
			j.Add(fault, here, "%s is in fault on %s: %s", v.Instance, here, v.Why)
		case v.State != "fault" && !v.Up && v.Master == nil && len(v.Addresses) > 0:
			j.Add(noVRRPMaster, here, "this node has not heard a VRRP master of %s", named(v.Addresses))
		case v.Mode == "only" && v.Check != nil:
			for _, name := range failing(*v.Check) {
				j.Add(checkFails, here, "%s fails on the VRRP %s %s", name, v.State, here)
			}
		}
		for _, p := range v.Problems {
			from := p.From.String()
			if p.Node != "" {
				from += " (node " + p.Node + ")"
			}
			if p.Age <= mismatchFresh.Seconds() {
				j.Add(vrrpMismatch, here, "vrrp %s: %s %s", v.Instance, from, p.Text)
			}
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

// groups names the groups that match.
func (j *judge) groups(match func(api.Group) bool) (names []string) {
	for _, g := range j.Groups {
		if match(g) {
			names = append(names, g.Name)
		}
	}
	return names
}

// locate makes an address, its group and an interface the subject of a problem.
func (j *judge) locate(p *api.Problem, ip netip.Addr, link string) {
	p.Address, p.Interface = ip, link
	p.Groups = j.groups(func(g api.Group) bool {
		return slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Prefix.Addr() == ip })
	})
}

// failingIn names the checks of a group's instances that fail on a node, and should not.
func (j *judge) failingIn(g api.Group, node string) (names []string) {
	for _, in := range j.member(node).Checks {
		if includes(g, in.Name) {
			names = append(names, failing(in)...)
		}
	}
	return names
}

func failing(in check.InstanceReport) (names []string) {
	for _, t := range in.Terms {
		if t.Broken() {
			names = append(names, t.Kind+" "+t.Name)
		}
	}
	return names
}

// includes reports whether an instance or sync group is part of an ownership group. A group
// without addresses does not name its instances, and is taken to include all.
func includes(g api.Group, name string) bool {
	return g.Name == name || len(g.Addresses) == 0 || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Instance == name })
}

// member returns the named node, or the zero Node.
func (j *judge) member(name string) api.Node {
	if i := slices.IndexFunc(j.Nodes, func(n api.Node) bool { return n.Name == name }); i >= 0 {
		return j.Nodes[i]
	}
	return api.Node{}
}
