package verdict

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

// This file has the look-ups in a status that several rules share.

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
		if fails := failing(in); len(fails) > 0 && includes(g, in.Name) {
			names = append(names, fails...)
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
// without addresses names no instances, so it is taken to include all.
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
