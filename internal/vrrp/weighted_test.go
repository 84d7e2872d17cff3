package vrrp

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// The node has priority 150, a dead service and a failing tracker.
func TestWeightsThatCannotMoveTheAddressesDoNotKeepThem(t *testing.T) {
	for _, tt := range []struct {
		name        string
		kind        string
		weight      int
		heard, want uint8
	}{
		{"a small weight", check.KindScript, -20, 100, 99},
		{"the peer may have failed the same check", check.KindScript, -30, 100, 120},
		{"a replica with the same role script", check.KindScript, -60, 40, 90},
		{"a peer that was the primary", check.KindScript, -60, 100, 90},
		{"a peer at the lowest priority", check.KindScript, -60, 1, 90},
		{"no peer was heard", check.KindScript, -20, 0, 130},
		{"a file multiplies its weight", check.KindFile, -1, 100, 149},
	} {
		r := newRig(t)
		r.conf.Instances[0].Priority = 150
		r.state.Instances = placement.InstancesOf(r.conf)
		r.turn(true, false, false)
		if tt.heard > 0 {
			r.last().st.LastHeard = vrrpnet.Speaker{Addr: netip.MustParseAddr("10.0.0.77"), Priority: tt.heard, HeardAt: 1}
		}
		r.turn(true, false, false)
		r.tracked.Down = true
		r.reports.Instances = []check.InstanceReport{{
			Name: r.conf.Instances[0].Name, Base: 150, Effective: 150 + tt.weight, Ready: true, Degraded: true,
			Terms: []check.Term{{Kind: tt.kind, Weight: tt.weight, Known: true}},
		}}
		r.turn(true, false, false)
		r.turn(true, false, false)
		if got := r.last().st.Priority; got != tt.want {
			t.Errorf("%s: the router advertises %d, want %d", tt.name, got, tt.want)
		}
	}
}
