package grouprunner

import (
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
)

// placed says whether this node can own a group, going by its interfaces, its checks and VRRP.
func (s *Set) placed(t *Runner, list *state.State) (p owner.Resolved) {
	routers, checks := t.hybrid.Faults(), make(map[string][]string)
	for _, in := range t.Report().Instances {
		if len(in.Faults) > 0 {
			checks[in.Name] = in.Faults
		}
		for _, term := range in.Terms {
			if term.Kind == check.KindInterface && term.Failing() {
				p.TrackedDown++
			}
		}
	}
	unannounced := s.Announcers.Obstacles()
	p.Unannounced, p.DeliveredLater = unannounced.Addresses, s.movesByAPI(list.Instances)
	p.Unreached = p.DeliveredLater && s.Indispensable(t.ID, false)
	if why := s.unreached.Load(); why != nil && len(*why) > 0 {
		p.Unannounced, p.Unreached = maps.Clone(*why), true
		maps.Copy(p.Unannounced, unannounced.Addresses)
	}
	for _, in := range list.Instances {
		if texts := unannounced.Faults[in.Name]; len(texts) > 0 {
			routers[in.Name] = append(routers[in.Name], texts...)
		}
	}
	p.Addresses, p.Schedule, p.Faults, p.Outage = s.Resolver.Addresses(t.ID, t.gate.Group(), list, routers, checks)
	p.Unplaced = s.Resolver.Unplaced(t.ID, p.Outage)
	if stranded, awaited := s.Resolver.Stranded(t.ID, s.IsVirtual); len(stranded) > 0 {
		why := make(map[netip.Addr]string)
		maps.Copy(why, p.Unannounced)
		maps.Copy(why, stranded) // it is also why the gateway does not answer
		p.Unannounced, p.Unreached, p.Awaited = why, true, awaited
	}
	if why := maps.Clone(s.missingOnLoopback()); len(why) > 0 {
		maps.Copy(why, p.Unannounced)
		p.Unannounced = why
	}
	p.Unlisted = s.Resolver.Unlisted(t.ID, p.Unannounced)
	passive := t.consent.withhold(&p)
	if t.holding != nil && !passive {
		gated, ungated := s.Resolver.Gated(t.ID)
		t.holding.Fence(gated)
		s.mute(t, list.Instances, ungated)
		t.Kept.Ungate(ungated)
	}
	if fault := s.file.Fault(); fault != "" {
		p.Faults = append(p.Faults, fault)
	}
	return p
}

// groupReports caches each group's part of the check report. Every owner asks in each iteration,
// and splitting a report reads all instances.
type groupReports struct {
	mu      sync.Mutex
	cluster *state.State
	file    *config.Config
	whole   check.Report
	parts   map[string]check.Report // by the group's ID
}

// reportOf is what the checks say about the instances of a group.
func (s *Set) reportOf(id string) check.Report {
	cluster, file, whole := s.Node.Group(state.DefaultGroup).StateToOwn(), s.file.Config(), s.Checks.Report()
	if len(whole.Instances) == 0 {
		return whole
	}
	r := &s.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster != cluster || r.file != file || !placement.Same(r.whole.Instances, whole.Instances) {
		r.cluster, r.file, r.whole, r.parts = cluster, file, whole, make(map[string]check.Report)
	}
	part, ok := r.parts[id]
	if !ok {
		part = groupReport(whole, file, cluster, id)
		r.parts[id] = part
	}
	return part
}

// groupReport is one group's part of a report. Instances with "vrrp only" are in no group,
// and those that the cluster does not have are in the default one.
func groupReport(whole check.Report, file *config.Config, cluster *state.State, id string) check.Report {
	groups := map[string]string{"": state.DefaultGroup, state.DefaultGroup: state.DefaultGroup} // by name
	for id, g := range cluster.Groups {
		groups[g.Name] = id
	}
	in := make(map[string]string, len(cluster.Instances))
	for _, i := range cluster.Instances {
		if g, ok := groups[i.Group]; ok {
			in[i.Name] = g
		}
		// An instance's priority counts for a group as long as the group holds one of its
		// addresses. Otherwise the owner would drop to the default priority before the other nodes,
		// and hand over.
		if slices.ContainsFunc(i.Addresses, func(a state.Address) bool { return cluster.Holders[cluster.Key(i, a)].Group == id }) {
			in[i.Name] = id
		}
	}
	for _, own := range file.Instances {
		if in[own.Name] != "" {
			continue
		}
		if g, renamed := in[own.NameIn(cluster.Instances)]; renamed {
			in[own.Name] = g
		}
	}
	// A node that has just started knows no groups yet. If the priorities of all instances counted,
	// it could look like the best node for the default group and be handed that group.
	early := !cluster.Founded() && file.Raft.Ownership == config.Separate
	return splitReport(whole, file, cluster, func(name string) bool {
		g, ok := in[name]
		return ok && g == id || !ok && !early && id == state.DefaultGroup
	})
}

// splitReport is the part of a report about the instances of a group.
func splitReport(r check.Report, c *config.Config, cluster *state.State, ours func(instance string) bool) check.Report {
	plain := make(map[string]bool)
	for _, in := range c.Instances {
		plain[in.Name] = in.VRRP != nil && in.VRRP.Mode == config.VRRPOnly
	}
	for _, in := range cluster.Instances {
		plain[in.Name] = false // its checks count until the cluster has given it up
	}
	var part []check.InstanceReport
	for _, i := range r.Instances {
		if !plain[i.Name] && ours(i.Name) {
			part = append(part, i)
		}
	}
	if len(part) == len(r.Instances) {
		return r
	}
	return check.Combine(part)
}
