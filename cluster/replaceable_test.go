package cluster

import (
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

func TestWhenALeaderCanBeReplacedWithoutItsVote(t *testing.T) {
	type s = *succession
	for name, tt := range map[string]struct {
		change func(s)
		want   bool
	}{
		"a pair with a register":       {func(s) {}, true},
		"the peer cannot write":        {func(s s) { s.able = nil }, false},
		"the peer may not own":         {func(s s) { s.eligible = nil }, false},
		"the peer stops":               {func(s s) { s.pair.Peer.Stopping = true }, false},
		"the peer has no register":     {func(s s) { s.pair.Peer.Preflight.Fault = "timeout" }, false},
		"the leader holds the vote":    {func(s s) { s.pair.Own.Stance, s.pair.Peer.Stance = pair.Holder, pair.Out }, false},
		"the peer holds the vote":      {func(s s) { s.pair.Own.Stance, s.pair.Peer.Stance = pair.Out, pair.Holder }, true},
		"tiebreak owner":               {func(s s) { s.pair.Pair.Tiebreak.Mode = state.TiebreakOwner }, false},
		"tiebreak off":                 {func(s s) { s.pair, s.voters = pair.Status{}, 2 }, false},
		"a witness":                    {func(s s) { s.pair, s.able = pair.Status{}, []string{"b", "w"} }, true},
		"a witness that does not vote": {func(s s) { s.pair = pair.Status{} }, false},
	} {
		shared := pair.Condition{Position: pair.Position{Round: 3, Stance: pair.Shared}}
		got := succession{voters: 3, able: []string{"b"}, eligible: []string{"b"}, pair: pair.Status{Complete: true, Own: shared, Peer: shared}}
		got.pair.Pair.Tiebreak.Mode = state.TiebreakRegister
		if tt.change(&got); got.possible() != tt.want {
			t.Errorf("%s: %t", name, !tt.want)
		}
	}
}
