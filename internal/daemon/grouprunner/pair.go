package grouprunner

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// A pairOwner presents a runner to the tie-breakers of a pair.
type pairOwner struct {
	t      *Runner
	inputs *wait.Signal
}

// OwnerOnLAN returns the ownership loop of a group, or nil if it does not run yet.
func (s *Set) OwnerOnLAN(id string) lan.Owner {
	for _, t := range s.All() {
		if t.ID == id {
			return pairOwner{t, s.Inputs}
		}
	}
	return nil
}

// Fit reports whether this node could own some address, and whether its peer could own more. A node
// is fit in a cluster without addresses.
func (s *Set) Fit() (fit, outdone bool) {
	serving, own, peer := false, 0, 0
	for _, t := range s.All() {
		list, wanted := t.State(), 0
		for _, in := range list.Instances {
			wanted += len(in.Addresses)
		}
		serving = serving || wanted > 0
		for _, n := range t.advice.Candidates(list, func(string) bool { return false }, false) {
			self := n.Self
			n.Self = true // the peer is judged by its last report, however old
			switch eligible, _ := policy.Eligible(n); {
			case eligible && self:
				own += max(wanted-n.Coverage.Missing, min(wanted, 1))
			case eligible:
				peer += wanted - n.Coverage.Missing
			}
		}
	}
	return !serving || own > 0, peer > own
}

// SetUnreached makes addresses count as missing on this node, so that a node that clients reach gets them.
func (s *Set) SetUnreached(why map[netip.Addr]string) {
	s.unreached.Store(&why)
	s.Inputs.Notify()
}

// IgnoreDrain lets this node own although the cluster's state has it drained, or ends that.
func (s *Set) IgnoreDrain(ignore bool) { s.undrained.Store(ignore) }

// IgnoresDrain returns the last argument of IgnoreDrain.
func (s *Set) IgnoresDrain() bool { return s.undrained.Load() }

// Role implements lan.Owner.
func (o pairOwner) Role() lan.Role {
	nodes := append(o.t.advice.Candidates(o.t.State(), func(string) bool { return false }, false), policy.Node{Self: true}) // unfit unless a member
	self := nodes[slices.IndexFunc(nodes, func(n policy.Node) bool { return n.Self })]
	fit, _ := policy.Eligible(self)
	view := o.t.Owner.View()
	return lan.Role{
		Owning: view.Owning, Lapsed: view.Lapsed, Answers: o.answers(func(netip.Addr) bool { return true }),
		Fit: fit, Barred: !fit && self.Ready, Preempts: !self.NoPreempt, Missing: self.Coverage.Missing, Priority: self.Priority,
	}
}

// knownTargets are the result of targetsOf, with its arguments.
type knownTargets struct {
	places    []placement.Placement
	instances []state.Instance
	targets   []lan.Target
}

// Targets implements lan.Owner.
func (o pairOwner) Targets() []lan.Target {
	places, instances := o.t.advice.Resolver.Placements(o.t.ID), o.t.State().Instances
	known := o.t.targets.Load()
	if known == nil || !placement.Same(known.places, places) || !placement.Same(known.instances, instances) {
		known = &knownTargets{places, instances, targetsOf(places, instances)}
		o.t.targets.Store(known)
	}
	return known.targets
}

func targetsOf(places []placement.Placement, instances []state.Instance) []lan.Target {
	hybrid := make(map[string]bool)
	for _, in := range instances {
		if in.VRRP != "" {
			hybrid[in.Name] = true
		}
	}
	targets := make([]lan.Target, 0, len(places))
	for _, at := range places {
		if link := cmp.Or(at.Base, at.Link); link != "" {
			targets = append(targets, lan.Target{Instance: at.Instance, Link: link, Addr: at.Address.Prefix.Addr().WithZone(""), Hybrid: hybrid[at.Instance]})
		}
	}
	return targets
}

// Answers implements lan.Owner.
func (o pairOwner) Answers(addr netip.Addr) bool {
	return o.answers(func(a netip.Addr) bool { return a == addr })
}

func (o pairOwner) answers(matches func(netip.Addr) bool) bool {
	return o.t.gate.Valid(boottime.Now()) && o.t.Kept.HasUp(matches)
}

// Announce implements lan.Owner.
func (o pairOwner) Announce(reason string) { o.t.Owner.Announce(reason) }

// Reconsider implements lan.Owner.
func (o pairOwner) Reconsider() { o.inputs.Notify() }

// WhyUnfit says why this node may not own the first group that it cannot serve, in words that follow its name.
// unselected is set if a check for a role fails.
func (s *Set) WhyUnfit() (why string, unselected bool) {
	for _, t := range s.All() {
		for _, n := range t.advice.Candidates(t.State(), func(string) bool { return false }, false) {
			if eligible, why := policy.Eligible(n); n.Self && !eligible && config.HasWork(t.State().Instances) {
				return why, slices.ContainsFunc(n.Failures, func(f policy.Failure) bool { return f.Effect == policy.Unselected })
			}
		}
	}
	return "is not eligible", false
}
