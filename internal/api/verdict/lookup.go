package verdict

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/check"
)

// This file has the look-ups in a status that several rules share.

// found keeps the results of look-ups, because the rules ask for each of thousands of addresses. No rule changes what they read.
type found struct {
	held      []holding
	shared    []share
	masters   memo[string, string]
	instances memo[groupKey, []string]
	separate  memo[string, hint.Hint]
}

// A memo calls a function once for each key.
type memo[K comparable, V any] map[K]V

func (m *memo[K, V]) get(key K, find func() V) V {
	v, known := (*m)[key]
	if known {
		return v
	}
	if *m == nil {
		*m = make(memo[K, V])
	}
	v = find()
	(*m)[key] = v
	return v
}

// A groupKey has the number of addresses, because unowned merges groups under the name of the first.
type groupKey struct {
	name      string
	addresses int
}

// instancesIn names the instances that have addresses in a group.
func (j *judge) instancesIn(g api.Group) []string {
	return j.instances.get(groupKey{g.Name, len(g.Addresses)}, func() (names []string) {
		for i := range g.Addresses {
			if name := g.Addresses[i].Instance; i == 0 || name != g.Addresses[i-1].Instance {
				names = append(names, name)
			}
		}
		return names
	})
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
		if fails := failing(in); len(fails) > 0 && j.includes(g, in.Name) {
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
func (j *judge) includes(g api.Group, name string) bool {
	return g.Name == name || len(g.Addresses) == 0 || slices.Contains(j.instancesIn(g), name)
}

// member returns the named node, or the zero Node.
func (j *judge) member(name string) api.Node {
	if i := slices.IndexFunc(j.Nodes, func(n api.Node) bool { return n.Name == name }); i >= 0 {
		return j.Nodes[i]
	}
	return api.Node{}
}
