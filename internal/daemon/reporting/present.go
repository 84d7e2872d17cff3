package reporting

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip"
)

// present returns this node's state in each instance of its file.
func (o *Observers) present(s view) []hook.Present {
	if o.Witness || o.passive.Load() {
		return nil // it neither serves nor stands by
	}
	reports := make(map[string]check.InstanceReport)
	for _, r := range s.Checks.Instances {
		reports[r.Name] = r
	}
	var out []hook.Present
	for _, in := range s.File.Instances {
		p := hook.Present{Subject: hook.Subject{Kind: hook.Instance, Name: in.Name}, Priority: in.Priority}
		for _, a := range in.Addresses {
			p.Configured = append(p.Configured, a.Prefix)
		}
		checks, checked := reports[in.Name]
		if checked {
			p.Priority = checks.Effective
		}
		v, speaks := s.Routers[in.Name]
		if speaks {
			p.Lower, p.Ownership.Period = v.Claims, v.Period
		}
		if !in.Shared() {
			p.State, p.Reason = plainState(v, checks)
			p.Owns = v.Up
			p.OwnedBy = in.SyncGroup
			p.Addresses = p.Configured
			if len(v.Addresses) > 0 {
				p.Link = v.Addresses[0].Link
			}
			out = append(out, p)
			continue
		}
		if s.Cluster == nil {
			continue
		}
		if s.present(in, &p, v, speaks) {
			out = append(out, p)
		} else if !s.Cluster.Founded() || !s.HadLeader {
			// A node that starts without a quorum cannot apply its log, but it certainly owns nothing.
			p.State, p.Provisional = hook.StateOf(hook.Facts{Ready: checks.Ready, Faults: checks.Faults}), true
			p.Reason = cmp.Or(strings.Join(checks.Faults, "; "), "this node is waiting for a quorum")
			out = append(out, p)
		}
	}
	return out
}

// plainState is that of an instance with "vrrp only".
func plainState(v api.VirtualRouter, checks check.InstanceReport) (hook.State, string) {
	facts := hook.Facts{Owns: v.Up, Announced: true, Ready: v.State != "initialize" && v.State != "", Faults: checks.Faults}
	for _, a := range v.Addresses {
		facts.Announced = facts.Announced && (a.State == "present" && a.Announced > 0 || a.Problem != "")
	}
	if v.State == "fault" && len(facts.Faults) == 0 {
		facts.Faults = []string{v.Why}
	}
	return hook.StateOf(facts), v.Why
}

// counterpart returns the cluster's instance for one of the file. A merged instance has several until the
// cluster takes the edit. One that this node owns comes first, because its service must keep running.
func (c view) counterpart(in *config.Instance) (sharedInstance, bool) {
	if shared, ok := c.instances[in.Name]; ok {
		return shared, true
	}
	for _, listed := range c.Cluster.Instances {
		shared := c.instances[listed.Name]
		if owned := shared.group != nil && shared.group.Owner.Holds(c.At); owned && in.StandsFor(listed) {
			return shared, true
		}
	}
	shared, ok := c.instances[in.NameIn(c.Cluster.Instances)]
	return shared, ok
}

// present fills in what this node is in an instance of the cluster. It returns false
// if the cluster does not have it.
func (c view) present(in *config.Instance, p *hook.Present, v api.VirtualRouter, speaks bool) bool {
	s := c.Cluster
	shared, ok := c.counterpart(in)
	if !ok {
		return false
	}
	for _, a := range shared.Addresses {
		p.Addresses = append(p.Addresses, a.Prefix)
	}
	g := shared.group
	if g == nil {
		return true // its group has not begun here; the hooks recognise a renamed instance by the addresses
	}
	kept := make([]vip.AddressStatus, 0, len(shared.Addresses))
	for _, a := range shared.Addresses {
		kept = append(kept, g.kept[a.Prefix.Addr()]...)
	}
	for _, k := range kept {
		// A link-local one may be there on several links.
		if len(p.Addresses) > 0 && k.Prefix.Addr() == p.Addresses[0].Addr() && (p.Link == "" || k.Link == in.Interface) {
			p.Link = k.Link
		}
	}
	view, checks := g.Owner, g.Checks
	p.OwnedBy, p.Ownership.Term, p.Reason = s.GroupName(g.ID), view.Term, view.Why
	facts := hook.Facts{
		Owns: view.Holds(c.At) && !shared.awaited && !slices.Contains(view.Outage.Instances, shared.Name), Announced: view.Announced, Ready: checks.Ready && view.LastIteration > 0,
		Faults: slices.DeleteFunc(slices.Clone(view.FaultsOf(shared.Name, checks.Faults)), owner.IsDeparture),
	}
	if speaks {
		facts.Owns, facts.Announced = facts.Owns && (v.Up || v.Continuing), facts.Announced && v.Up && settled(kept)
	} else {
		facts.Announced = facts.Announced && !arriving(p.Addresses, kept, view.Version >= s.Version, c.At)
	}
	if shared.awaited && view.Owning {
		p.Reason = "the instance has not been handed to its ownership group yet"
	}
	if facts.Owns {
		p.Ownership.Term = view.FirstTerm
	}
	if !facts.Owns && len(facts.Faults) > 0 {
		p.Reason = strings.Join(facts.Faults, "; ")
	}
	p.State, p.Owns = hook.StateOf(facts), facts.Owns
	return true
}

// settled reports whether all addresses are up, apart from those that have failed. A VRRP instance
// adds its addresses under an owner that announced all its other addresses long ago.
func settled(kept []vip.AddressStatus) bool {
	return !slices.ContainsFunc(kept, func(k vip.AddressStatus) bool {
		return !k.Up() && !k.Unguarded && (k.Why == "" || k.State == vip.StateWaiting)
	})
}

// arriving reports whether a reload has added an address that an established owner has yet to
// announce. told says whether the keeper has received all addresses of the cluster. kept
// has the states of the instance's addresses.
func arriving(addresses []netip.Prefix, kept []vip.AddressStatus, told bool, now time.Duration) bool {
	if len(kept) == 0 {
		return !told && len(addresses) > 0
	}
	return slices.ContainsFunc(kept, func(k vip.AddressStatus) bool {
		return k.Announced == 0 && now-k.Since < owner.SlowAddressTimeout && owner.Coming(k)
	})
}
