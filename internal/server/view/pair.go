package view

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// Tiebreak returns the status of the tie-breaker, or nil unless the cluster is a pair.
func (v *View) Tiebreak() *api.Tiebreak {
	if v.from.Tiebreaker == nil {
		return nil
	}
	return v.from.Tiebreaker.Status()
}

// AwayPeer returns the silent peer of a pair under a tie-breaker with stand-ins, or nil.
func (v *View) AwayPeer() *api.AwayPeer {
	if t := v.Tiebreak(); t != nil && state.TiebreakMode(t.Mode).StandsIn() {
		return t.Away
	}
	return nil
}

// IsRouted reports whether a master hook directs the clients of a pair.
func IsRouted(s *state.State) bool { return s.Pair.Tiebreak.Mode == state.TiebreakRouted }

// FiltersARP reports whether the test of the tie-breaker has shown that the network does.
func FiltersARP(t *api.Tiebreak) bool { return t != nil && t.FiltersARP }
