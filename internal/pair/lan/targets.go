package lan

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/vip"
)

// maxTargets limits the probed addresses of one group on one link and in one family. An owner
// answers for all its addresses, so a few stand for the rest.
const maxTargets = 4

// A Target is an address that is probed, and the interface on which the probe is sent.
type Target struct {
	Link string
	Addr netip.Addr
}

// targetOf uses the parent of an interface with a virtual MAC address, which is down on a standby.
func targetOf(a vip.Address) Target {
	return Target{Link: cmp.Or(a.Base, a.Link), Addr: a.Prefix.Addr().WithZone("")}
}

func (t Target) alike(o Target) bool { return t.Link == o.Link && t.Addr.Is4() == o.Addr.Is4() }

// targetsOf selects up to limit addresses for each link and family, spread over the list.
func targetsOf(addresses []vip.Address, limit int) (out []Target) {
	var kinds [][]Target
	for _, a := range addresses {
		t := targetOf(a)
		if i := slices.IndexFunc(kinds, func(k []Target) bool { return k[0].alike(t) }); i >= 0 {
			kinds[i] = append(kinds[i], t)
		} else {
			kinds = append(kinds, []Target{t})
		}
	}
	for _, all := range kinds {
		n := min(limit, len(all))
		for i := range n {
			out = append(out, all[i*len(all)/n])
		}
	}
	return out
}
