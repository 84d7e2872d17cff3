package vrrp

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

func TestTenureEndsOnlyWhenAMasterLosesItsAddresses(t *testing.T) {
	for name, tt := range map[string]struct {
		tenure
		losses         uint64
		up, continuing bool
		want           tenure
	}{
		"a backup's router starts":       {tenure{}, 1, false, false, tenure{0, 1, false}},
		"a master is preempted":          {tenure{0, 1, true}, 2, false, false, tenure{1, 2, false}},
		"it is back before the decision": {tenure{0, 1, true}, 2, true, false, tenure{1, 2, true}},
		"its router is replaced":         {tenure{0, 1, true}, 2, false, true, tenure{0, 2, true}},
	} {
		if got := tt.step(tt.losses, tt.up, tt.continuing); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}

// No hook runs while an instance continues, so notify_backup would not demote a database that a peer has promoted.
func TestRouterThatMayNotSpeakDoesNotContinue(t *testing.T) {
	wantContinuing := func(t *testing.T, r *rig, want bool) {
		t.Helper()
		for _, v := range r.Status(nil) {
			if v.Continuing != want {
				t.Errorf("Status of %s (%s): Continuing is %v, want %v", v.Instance, v.Why, v.Continuing, want)
			}
		}
	}
	t.Run("a better peer answers one member of a sync group", func(t *testing.T) {
		r := newRig(t)
		r.syncGroup(t)
		r.turn(true, false, true)
		wantContinuing(t, r, true)
		a := r.speakers[0]
		a.st.Other = &vrrpnet.Speaker{Addr: netip.MustParseAddr("10.0.0.8"), Priority: 200}
		a.become(vrrpcompat.Backup)
		r.turn(true, false, true)
		wantContinuing(t, r, false)
	})
	t.Run("the delay after the start has not ended", func(t *testing.T) {
		r := newRig(t)
		r.conf.Instances[0].VRRP.StartupDelay = time.Minute
		r.state.Instances = placement.InstancesOf(r.conf)
		r.turn(true, false, true)
		wantContinuing(t, r, false)
	})
}
