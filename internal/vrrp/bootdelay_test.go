package vrrp

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vrrpcompat"
)

func TestDelayAfterBootCountsFromTheBoot(t *testing.T) {
	const s, afterBoot = time.Second, time.Minute
	for _, tt := range []struct {
		began, startupDelay, now time.Duration
		speaks                   bool
	}{
		{10 * s, 0, 59 * s, false},
		{10 * s, 0, 60 * s, true},
		{10 * s, 5 * s, 59 * s, false},
		{58 * s, 5 * s, 62 * s, false},
		{600 * s, 0, 600 * s, true},
	} {
		hybrid := newRig(t)
		v := hybrid.conf.Instances[0].VRRP
		v.StartupDelay, v.DelayAfterBoot = tt.startupDelay, afterBoot
		hybrid.began, hybrid.clock = tt.began, tt.now
		hybrid.state.Instances = placement.InstancesOf(hybrid.conf)
		hybrid.turn(false, false, false)
		hybrid.last().become(vrrpcompat.Backup)
		hybrid.turn(true, false, false)
		if got := hybrid.last().st.Entitled; got != tt.speaks {
			t.Errorf("vrrp hybrid, %+v: may become master: got %v", tt, got)
		}

		only := newPlainRig(t, "A 1")
		v = only.conf.Instances[0].VRRP
		v.StartupDelay, v.DelayAfterBoot = tt.startupDelay, afterBoot
		only.began, only.now = tt.began, func() time.Duration { return tt.now }
		only.iterate()
		if got := only.states(); (got == "a backup") != tt.speaks {
			t.Errorf("vrrp only, %+v: got %q", tt, got)
		}
	}
}
