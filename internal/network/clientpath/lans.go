package clientpath

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/network/advertise"
)

// otherLANs returns what this look and the previous one have both found. After a restart of the network, the
// nodes return to their addresses at slightly different times.
func (w *Watcher) otherLANs(s *state.State) []advertise.OtherLAN {
	others := slices.DeleteFunc(s.SortedNodes(), func(n state.NodeRecord) bool { return n.ID == w.Self })
	before := w.lastLANs
	w.lastLANs = w.OtherLANs(others)
	return slices.DeleteFunc(slices.Clone(w.lastLANs), func(l advertise.OtherLAN) bool { return !slices.Contains(before, l) })
}

// unadvertised returns the value of Report.Unadvertised.
func unadvertised(s *state.State, lans []advertise.OtherLAN) netip.Addr {
	if len(s.Nodes) != 2 || len(lans) == 0 {
		return netip.Addr{}
	}
	return lans[0].Own
}

// OnLANOf returns the reporting node's address on the LAN that a member advertises, if it advertises another LAN itself.
func (r Report) OnLANOf(member string) (_ advertise.OtherLAN, found bool) {
	if len(r.OtherLANs) == 0 {
		return advertise.OtherLAN{Member: member, Own: r.Unadvertised}, r.Unadvertised.IsValid()
	}
	i := slices.IndexFunc(r.OtherLANs, func(l advertise.OtherLAN) bool { return l.Member == member })
	if i < 0 {
		return advertise.OtherLAN{}, false
	}
	return r.OtherLANs[i], true
}
