package clientpath

import (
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
