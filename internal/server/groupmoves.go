package server

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

// findPendingGroupMoves finds addresses that were assigned to another group but that their previous
// group has not released. That group has no owner, or its owner has not seen the change yet.
func findPendingGroupMoves(found *verdict.List, s *state.State) {
	type way struct{ from, to string }
	held := make(map[way][]netip.Addr)
	for _, in := range s.Instances {
		to := cmp.Or(in.Group, state.DefaultGroup)
		for _, a := range in.Addresses {
			if from := holderOf(s, s.Key(in, a), to); from != to {
				held[way{from, to}] = append(held[way{from, to}], a.Prefix.Addr())
			}
		}
	}
	for _, w := range slices.SortedFunc(maps.Keys(held), func(a, b way) int { return cmp.Or(cmp.Compare(a.to, b.to), cmp.Compare(a.from, b.from)) }) {
		which := held[w][0].String()
		if more := len(held[w]) - 1; more > 0 {
			which += fmt.Sprintf(" and %d more", more)
		}
		found.Add(verdict.GroupMovePending, "", "%s: moving to group %s, but group %s has not released it yet", which, w.to, w.from).Groups = []string{w.from, w.to}
	}
}

// holderOf returns the name of the group that may own an address now. to is the group that the
// address is assigned to.
func holderOf(s *state.State, key netip.Addr, to string) string {
	h, ok := s.Holders[key]
	if !ok || h.Leaving == 0 {
		return to
	}
	return cmp.Or(s.GroupName(h.Group), to)
}
