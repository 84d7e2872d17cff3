package placement

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// One node's file may be wrong, so it does not remove by itself what another node's file has. This file
// finds such removals, and takes them out of an edit.

// Filed is what a node's file gives to the cluster.
type Filed struct {
	// Path is the file that has the first instance. The main file may only include it.
	Path      string                  `json:"path"`
	Instances map[string][]netip.Addr `json:"instances"`
	// Elsewhere has the file of each instance and address whose line is not in Path.
	Elsewhere map[string]string `json:"elsewhere,omitempty"`
}

// FiledIn describes a file.
func FiledIn(c *config.Config, path string) Filed {
	f := Filed{Path: path, Instances: make(map[string][]netip.Addr), Elsewhere: make(map[string]string)}
	if len(c.Instances) > 0 {
		f.Path = c.Instances[0].Pos.File
	}
	note := func(name string, line config.Pos) {
		if line.File != f.Path {
			f.Elsewhere[name] = line.File
		}
	}
	for _, in := range c.Instances {
		if !in.Shared() {
			continue
		}
		f.Instances[in.Name] = ipsOf(InstanceOf(in).Addresses)
		note(in.Name, in.Pos)
		for _, a := range in.Addresses {
			note(a.Prefix.Addr().String(), a.Pos)
		}
	}
	return f
}

// FileOf returns the file that has the first line of the removals. If that line is gone, it returns the instance's file.
func (f Filed) FileOf(removals []Removal) string {
	if len(removals) == 0 {
		return f.Path
	}
	r := removals[0]
	name := r.From.Name
	if ips := slices.Concat(r.Gone, r.Moved); !r.Whole && len(ips) > 0 && slices.Contains(f.Addresses(), ips[0]) {
		name = ips[0].String()
	}
	return cmp.Or(f.Elsewhere[name], f.Path)
}

// Addresses returns those of all instances, in no order.
func (f Filed) Addresses() (all []netip.Addr) {
	for _, ips := range f.Instances {
		all = append(all, ips...)
	}
	return all
}

// A Removal is what an edit takes from one instance of the cluster.
type Removal struct {
	From state.Instance
	// Whole is set if the instance itself goes.
	Whole bool
	// Gone leave the cluster, and Moved go to another instance.
	Gone, Moved []netip.Addr
}

// Group returns the name of the instance's ownership group.
func (r Removal) Group() string { return groupName(r.From) }

// OnlyMoves reports whether the cluster keeps the instance and all of its addresses.
func (r Removal) OnlyMoves() bool { return !r.Whole && len(r.Gone) == 0 }

func (r Removal) isEmpty() bool { return r.OnlyMoves() && len(r.Moved) == 0 }

// covers reports whether the removal takes an address from its instance.
func (r Removal) covers(a state.Address) bool {
	ip := a.Prefix.Addr()
	return r.Whole && hasAddress(r.From, ip) || slices.Contains(r.Gone, ip) || slices.Contains(r.Moved, ip)
}

// Removals compares the cluster's instances with those after an edit.
func Removals(have, want []state.Instance) (out []Removal) {
	after, kept := byName(want), (&state.State{Instances: want}).VirtualAddresses()
	for _, in := range have {
		edited, stays := after[in.Name]
		r := Removal{From: in, Whole: !stays}
		for _, ip := range ipsOf(in.Addresses) {
			switch {
			case hasAddress(edited, ip):
			case slices.Contains(kept, ip):
				r.Moved = append(r.Moved, ip)
			default:
				r.Gone = append(r.Gone, ip)
			}
		}
		if !r.isEmpty() {
			out = append(out, r)
		}
	}
	return out
}

// Holds returns the parts of the removals that the file still has.
func (f Filed) Holds(removals []Removal) (out []Removal) {
	common := func(a, b []netip.Addr) []netip.Addr {
		return slices.DeleteFunc(slices.Clone(a), func(ip netip.Addr) bool { return !slices.Contains(b, ip) })
	}
	all := f.Addresses()
	for _, r := range removals {
		own, named := f.Instances[r.From.Name]
		if r.Whole, r.Gone, r.Moved = r.Whole && named, common(r.Gone, all), common(r.Moved, own); !r.isEmpty() {
			out = append(out, r)
		}
	}
	return out
}

// Keeping returns a file's instances without the removals. An instance whose removal is whole stays as
// the cluster has it.
func Keeping(file []state.Instance, removals []Removal) []state.Instance {
	out := slices.Clone(file)
	for _, r := range removals {
		out = withoutAddressesOf(out, r)
		for _, kept := range fromFiles([]state.Instance{r.From}) { // Proposal keeps what commands have added
			kept.Addresses = slices.DeleteFunc(kept.Addresses, func(a state.Address) bool { return !r.covers(a) })
			switch i := indexInstance(out, kept.Name); {
			case i < 0:
				out = append(out, kept)
			case r.Whole:
				out[i] = kept
			default:
				lacking := slices.DeleteFunc(kept.Addresses, func(a state.Address) bool { return hasAddress(out[i], a.Prefix.Addr()) })
				out[i].Addresses = slices.Concat(lacking, out[i].Addresses)
			}
		}
	}
	return out
}

// withoutAddressesOf takes the addresses of a removal from the other instances, and omits those that have no more.
// A link-local address stays in an instance that has others, because it may be on another link.
func withoutAddressesOf(instances []state.Instance, r Removal) (out []state.Instance) {
	for _, in := range instances {
		if in.Name != r.From.Name && len(in.Addresses) > 0 {
			hasOthers := slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return !r.covers(a) })
			if !hasOthers {
				continue
			}
			in.Addresses = slices.DeleteFunc(slices.Clone(in.Addresses), func(a state.Address) bool { return r.covers(a) && !a.Prefix.Addr().IsLinkLocalUnicast() })
		}
		out = append(out, in)
	}
	return out
}

func ipsOf(addresses []state.Address) (out []netip.Addr) {
	for _, a := range addresses {
		out = append(out, a.Prefix.Addr())
	}
	return out
}
