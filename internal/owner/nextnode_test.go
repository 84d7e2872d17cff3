package owner

import (
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// It stops answering at the first failure, and waits neither for a pause nor for other groups.
func TestDrainedOwnerAsksTheNextNode(t *testing.T) {
	g := &fakeGroup{unready: "id3", wake: make(chan struct{}), state: state.State{
		ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
	}}
	gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
	g.o = New(Config{
		Name: "default", Seat: g, Members: g, Gate: gate, Sink: NewSink(gate, 0), Keeper: noAddresses{}, Consent: g, Advice: g,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true, Beat: func() {},
		Record: func(state.Move) {}, Claims: noClaims{}, Addresses: func(*state.State) Placed { return Placed{} },
	})
	g.o.turn(t.Context())
	g.drained = true
	g.o.turn(t.Context())
	g.o.turns = NewTurns(1)
	g.o.turns.take()
	if next := g.o.turn(t.Context()); next > time.Millisecond {
		t.Errorf("pauses for %v", next)
	}
	g.o.turn(t.Context())
	if want := []string{"prepare, others wait", "transfer to id2, saying nothing, others wait"}; !slices.Equal(g.did, want) {
		t.Errorf("did %q, want %q", g.did, want)
	}
	if !reflect.DeepEqual(g.o.retries, policy.Retries{}) {
		t.Errorf("failures are remembered when this node leads again: %+v", g.o.retries)
	}
}
