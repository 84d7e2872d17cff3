package verdict

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

// The rules in this file ask whether clients are served now.

// ClaimFresh is how long another machine's claim of an owned address counts. It is shown for
// longer. The clocks of the nodes are taken to agree.
const ClaimFresh = 30 * time.Second

func ownership(j *judge) {
	if j.Phase != "" {
		j.add(api.Unknown, "this node is not in a cluster: %s", j.Phase)
		return
	}
	for _, g := range j.Groups {
		unserved := slices.DeleteFunc(slices.Clone(g.Addresses), func(a api.Address) bool { return j.otherMaster(a.Instance) != "" })
		switch {
		case g.Owner != "", len(g.Addresses) == 0 && j.Cluster.Leader != "":
		case len(g.Addresses) == 0:
			j.add(api.Unknown, "%s", g.Why)
		case len(unserved) == 0:
			j.add(api.Degraded, "only %s can serve %s: %s", j.otherMaster(g.Addresses[0].Instance), named(g.Addresses), g.Why)
		case g.Unknown && j.noneEligible(g):
			j.add(api.Outage, "no node serves %s: no node is eligible", named(unserved))
		case g.Unknown:
			j.add(api.Unknown, "this node knows no owner of %s: %s", named(unserved), g.Why)
		default:
			j.add(api.Outage, "no node serves %s: %s", named(unserved), g.Why)
		}
	}
}

// noneEligible reports whether the members' reports rule out any owner. A follower that has not
// asked the leader learns of an outage this way.
func (j *judge) noneEligible(g api.Group) bool {
	return j.member(j.Cluster.Leader).Alive && !slices.ContainsFunc(g.Nodes, func(n api.GroupNode) bool { return n.Eligible })
}

func troubles(j *judge) {
	for _, g := range j.Groups {
		for _, t := range g.Troubles {
			switch {
			case t.Kind == api.TroubleDown:
				j.add(api.Outage, "%s is the owner, but %s", t.Node, t.Why)
			case t.Address.IsValid():
				j.add(api.Outage, "%s answers for %s without owning it", t.Node, t.Address)
			default: // the guard silences addresses that cannot be removed
				j.add(api.Degraded, "%s: %s", t.Node, t.Why)
			}
		}
	}
}

func conflicts(j *judge) {
	for _, n := range j.Nodes {
		for _, c := range n.Claims {
			if j.now.Sub(c.Last) < ClaimFresh {
				j.add(api.Outage, "another machine (%s) also answers for %s", cmp.Or(c.Member, c.MAC), c.Address)
			}
		}
		for _, c := range n.AddressClaims {
			j.add(api.Degraded, "another machine (%s) uses %s, the address of %s", c.MAC, c.Address, n.Name)
		}
	}
}

func announcers(j *judge) {
	for _, n := range j.Nodes {
		for _, a := range n.Announcers {
			switch {
			case !n.Alive || !a.Wanted:
			case !a.Here && a.Holder != "":
				j.add(api.Outage, "the network delivers the addresses of %s to %s, not to the owner %s", a.Instance, a.Holder, n.Name)
			case a.Error != "":
				j.add(api.Degraded, "announcer %s fails on the owner %s: %s", a.Announcer, n.Name, a.Error)
			}
		}
	}
}

// routers judges the instances that speak VRRP. Only those with "vrrp only" list addresses.
func routers(j *judge) {
	for _, v := range j.VRRP {
		missing := slices.DeleteFunc(slices.Clone(v.Addresses), func(a api.Address) bool { return a.State == "present" })
		switch {
		case v.Up && len(missing) > 0:
			j.add(api.Outage, "%s is the VRRP master, but does not serve %s", j.Node.Name, named(missing))
		case v.State == "fault":
			j.add(api.Degraded, "%s is in fault on %s: %s", v.Instance, j.Node.Name, v.Why)
		case !v.Up && v.Master == nil && len(v.Addresses) > 0:
			j.add(api.Unknown, "this node has not heard a VRRP master of %s", named(v.Addresses))
		case v.Mode == "only" && v.Check != nil:
			for _, name := range failing(*v.Check) {
				j.add(api.Degraded, "%s fails on the VRRP %s %s", name, v.State, j.Node.Name)
			}
		}
	}
}

// ownerChecks finds failing checks on an owner. With a weight they move nothing if the other nodes
// are no better, although the service may be dead.
func ownerChecks(j *judge) {
	for _, g := range j.Groups {
		for _, name := range j.failingIn(g, g.Owner) {
			j.add(api.Degraded, "%s fails on the owner %s", name, g.Owner)
		}
	}
}

// ownerHooks finds a failed notify_master, which often starts the service. Hook results are not
// shared, so only the owner sees this cause.
func ownerHooks(j *judge) {
	for _, h := range j.Hooks {
		owns := slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.State == "owner" && includes(g, h.Name) }) ||
			slices.ContainsFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.Up && v.Instance == h.Name })
		if owns && h.Hook == "notify_master" && !h.Running && (!h.Exited || h.Status != 0) {
			j.add(api.Degraded, "notify_master of %s %s on the owner %s", h.Name, h.Result, j.Node.Name)
		}
	}
}

// failingIn names the checks of a group's instances that fail on a node.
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
		if t.Failing() {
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
