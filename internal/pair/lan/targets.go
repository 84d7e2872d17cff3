package lan

import (
	"net/netip"
	"slices"
)

// A Target is an address of a group, and the interface on which it is probed. With a virtual MAC
// address that is the parent, because the address's own interface is down on a standby.
type Target struct {
	Instance, Link string
	Addr           netip.Addr
	// Hybrid means that a VRRP router outside the cluster may serve the address.
	Hybrid bool
}

// sample selects one address for each instance, link and family. An owner may serve one instance
// and not another. Successive turns select different addresses. An instance's targets are adjacent.
func sample(targets []Target, turn int) (out []Target) {
	for len(targets) > 0 {
		n := 1
		for n < len(targets) && targets[n].Instance == targets[0].Instance {
			n++
		}
		out, targets = append(out, perLink(slices.Concat(targets[turn%n:n], targets[:turn%n]))...), targets[n:]
	}
	return out
}

// perLink returns the first target of each link and family.
func perLink(targets []Target) (out []Target) {
	for _, t := range targets {
		if !slices.ContainsFunc(out, func(o Target) bool { return o.Link == t.Link && o.Addr.Is4() == t.Addr.Is4() }) {
			out = append(out, t)
		}
	}
	return out
}
