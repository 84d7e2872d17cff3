package owner

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A stalledGroup has a target that responds only after a stall.
type stalledGroup struct {
	*fakeGroup
	stall time.Duration
}

func (g stalledGroup) Prepare(ctx context.Context, _ string) error { return wait.Sleep(ctx, g.stall) }

func TestShutdownOutlastsAStallThatTheTimeoutAllows(t *testing.T) {
	for _, tt := range []struct {
		timeout, stall time.Duration
		handsOver      bool
	}{
		{300 * time.Millisecond, 400 * time.Millisecond, true},
		{300 * time.Millisecond, 600 * time.Millisecond, false},
		{2 * time.Second, 600 * time.Millisecond, true},
		{10 * time.Second, 4 * time.Second, false},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			g := &fakeGroup{}
			g.state.Nodes = map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}}
			g.state.Heartbeat.Current = tt.timeout
			gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
			g.o = New(Config{
				Group: stalledGroup{g, tt.stall}, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: g,
				Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true, Beat: func() {},
				Addresses: func(*state.State) Resolved { return Resolved{} }, Slots: NewSlots(1),
			})
			g.o.shutdown()
			if got := slices.ContainsFunc(g.did, func(s string) bool { return strings.HasPrefix(s, "transfer") }); got != tt.handsOver {
				t.Errorf("timeout %v, stall %v: did %q", tt.timeout, tt.stall, g.did)
			}
		})
	}
}
