package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
)

// This file has the rules over the facts of moves that wait, or are held back.

// loops reports the moves that a leader holds back because they do not help.
func loops(j *judge) {
	for _, g := range j.facts.Groups {
		if g.Loop != "" {
			j.Add(MoveLoop, g.Leader, "the addresses move in a loop: %s", display.Clean(g.Loop)).Groups = []string{g.Name}
		}
	}
}

// waitingFailbacks reports the hooks for which a preferred node does not take over yet.
func waitingFailbacks(j *judge) {
	for _, g := range j.facts.Groups {
		for _, n := range g.AwaitingHooks {
			j.Add(failbackWaits, n.Name, "%s is preferred, and takes over when its %s has ended", n.Name, n.Hooks.Preparing).Groups = []string{g.Name}
		}
	}
}

// pendingGroupMoves finds addresses that were assigned to another group but that their previous
// group has not released. That group has no owner, or its owner has not seen the change yet.
func pendingGroupMoves(j *judge) {
	s := j.facts.State
	type way struct{ from, to string }
	held := make(map[way][]netip.Addr)
	for _, in := range s.Instances {
		to := cmp.Or(in.Group, state.DefaultGroup)
		for _, a := range in.Addresses {
			if from := s.HoldingGroup(s.Key(in, a), to); from != to {
				held[way{from, to}] = append(held[way{from, to}], a.Prefix.Addr())
			}
		}
	}
	for _, w := range slices.SortedFunc(maps.Keys(held), func(a, b way) int { return cmp.Or(cmp.Compare(a.to, b.to), cmp.Compare(a.from, b.from)) }) {
		which := held[w][0].String()
		if more := len(held[w]) - 1; more > 0 {
			which += fmt.Sprintf(" and %d more", more)
		}
		j.Add(groupMovePending, "", "%s: moving to group %s, but group %s has not released it yet", which, w.to, w.from).Groups = []string{w.from, w.to}
	}
}
