package reporting

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// present returns this node's state in each instance of its file.
func (o *Observers) present() []hook.Present {
	if o.Witness {
		return nil // it never owns, nor stands by
	}
	report := o.Checks.Report()
	routers := make(map[string]api.VirtualRouter)
	for _, r := range o.Routers() {
		for _, v := range r.Status(nil) {
			routers[v.Instance] = v
		}
	}
	var out []hook.Present
	for _, in := range o.File().Instances {
		p := hook.Present{Subject: hook.Subject{Kind: hook.Instance, Name: in.Name}, Priority: in.Priority}
		checks := check.InstanceReport{}
		for _, r := range report.Instances {
			if r.Name == in.Name {
				checks, p.Priority = r, r.Effective
			}
		}
		v, speaks := routers[in.Name]
		if speaks {
			p.Lower, p.Ownership.Turn = v.Claims, v.Losses
		}
		if !in.Shared() {
			p.State, p.Reason = plainState(v, checks)
			p.Owns = v.Up
			p.OwnedBy = in.SyncGroup
			for _, a := range in.Addresses {
				p.Addresses = append(p.Addresses, a.Prefix)
			}
			if len(v.Addresses) > 0 {
				p.Link = v.Addresses[0].Link
			}
			out = append(out, p)
			continue
		}
		if o.Node != nil && o.presentShared(in, &p, v, speaks) {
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

// presentShared fills in what this node is in an instance of the cluster. It returns false
// if the cluster does not have it.
func (o *Observers) presentShared(in *config.Instance, p *hook.Present, v api.VirtualRouter, speaks bool) bool {
	s := o.Node.State()
	i := slices.IndexFunc(s.Instances, func(have state.Instance) bool { return have.Name == in.Name })
	if i < 0 {
		return !s.Founded() // then it is not known yet
	}
	id, _ := s.GroupByName(s.Instances[i].Group)
	all := o.Runners.All()
	at := slices.IndexFunc(all, func(t *grouprunner.Runner) bool { return t.ID == id })
	if at < 0 {
		return true // its group has not begun here
	}
	for _, a := range s.Instances[i].Addresses {
		p.Addresses = append(p.Addresses, a.Prefix)
	}
	t := all[at]
	kept := t.Kept.Status().Addresses
	for _, k := range kept {
		// A link-local one may be there on several links.
		if len(p.Addresses) > 0 && k.Prefix.Addr() == p.Addresses[0].Addr() && (p.Link == "" || k.Link == in.Interface) {
			p.Link = k.Link
		}
	}
	view, checks := t.Owner.View(), t.Report()
	p.OwnedBy, p.Ownership.Term, p.Reason = o.Node.GroupName(id), view.Term, view.Why
	facts := hook.Facts{
		Owns: view.Holds(boottime.Now()) && !slices.Contains(view.Outage.Instances, in.Name), Announced: view.Announced, Ready: checks.Ready && view.LastTurn > 0,
		Faults: slices.DeleteFunc(slices.Clone(view.FaultsOf(in.Name, checks.Faults)), func(f string) bool { return f == owner.Leaving }),
	}
	if speaks {
		facts.Owns, facts.Announced = facts.Owns && v.Up, facts.Announced && settled(p.Addresses, kept)
	} else {
		facts.Announced = facts.Announced && !arriving(p.Addresses, kept, view.Version >= s.Version, boottime.Now())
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
func settled(addresses []netip.Prefix, kept []vip.AddressStatus) bool {
	return !slices.ContainsFunc(kept, func(k vip.AddressStatus) bool {
		coming := !k.Up() && !k.Unguarded && (k.Why == "" || k.State == vip.StateWaiting)
		return coming && slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Addr() == k.Prefix.Addr() })
	})
}

// arriving reports whether a reload has added an address that an established owner has yet to
// announce. told says whether the keeper has received all addresses of the cluster.
func arriving(addresses []netip.Prefix, kept []vip.AddressStatus, told bool, now time.Duration) bool {
	listed := false
	for _, k := range kept {
		if !slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Addr() == k.Prefix.Addr() }) {
			continue
		}
		if k.Announced == 0 && now-k.Since < owner.SlowTakePatience && owner.Coming(k) {
			return true
		}
		listed = true
	}
	return !listed && !told && len(addresses) > 0
}
