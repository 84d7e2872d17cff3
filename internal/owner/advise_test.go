package owner

import (
	"log/slog"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A shortGroup is a fakeGroup in which this node lacks its only address.
type shortGroup struct{ *fakeGroup }

func (g shortGroup) Candidates(s *state.State, connected func(string) bool, held bool) []policy.Node {
	nodes := g.fakeGroup.Candidates(s, connected, held)
	nodes[0].Coverage = policy.Coverage{Wanted: 1, Missing: 1}
	return nodes
}

// An owner waits for its own address, to keep the connections. A leader that does not own has none to keep.
func TestOnlyAnOwnerWaitsForItsOwnAddress(t *testing.T) {
	for was, wantMove := range map[ownership]bool{owning: false, standby: true} {
		g := &fakeGroup{}
		gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
		g.o = New(Config{
			Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: shortGroup{g},
			Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true,
		})
		in := ownInputs{now: time.Minute, was: was, standing: g.Status()}
		g.o.advise(&in, g.State(), 1)
		if in.decision.Transfer != wantMove {
			t.Errorf("%v: the decision is %+v, want a hand-over: %v", was, in.decision, wantMove)
		}
	}
}
