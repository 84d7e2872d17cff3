package vrrp

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

func TestTakeoverShowsWhetherThePeerRuns(t *testing.T) {
	const ms = time.Millisecond
	// A look sees this node as master. Its times are in milliseconds.
	type look struct{ heard, resigned, since, now time.Duration }
	preempted, silent := look{1000, 0, 1900, 9000}, look{1000, 0, 4400, 9000}
	for name, tt := range map[string]struct {
		looks []look
		lost  bool
	}{
		"preempted":                            {[]look{preempted, preempted}, false},
		"fell silent":                          {[]look{silent, silent}, true},
		"resigned":                             {[]look{{1000, 1100, 1520, 2000}}, true},
		"resigned with its sync group":         {[]look{{1000, 1100, 1101, 2000}}, false},
		"resigned, returned and was preempted": {[]look{{5000, 1100, 5500, 6000}}, false},
		"heard again":                          {[]look{silent, {9500, 0, 4400, 10000}}, false},
		"a reload after a preemption":          {[]look{preempted, {0, 0, 9500, 10000}}, false},
		"a reload after a loss":                {[]look{silent, {0, 0, 9500, 10000}}, true},
		"did not step in during a fault":       {[]look{preempted, {1000, 0, 20000, 20000}}, true},
	} {
		var w peerWatch
		for _, l := range tt.looks {
			w = w.step(l.now*ms, vrrpnet.Status{
				State: vrrpcompat.Master, Priority: 150, Since: l.since * ms, LastResigned: l.resigned * ms,
				LastHeard: vrrpnet.Speaker{Addr: netip.MustParseAddr("192.0.2.2"), Interval: time.Second, HeardAt: l.heard * ms},
			}, vrrpcompat.MachineConfig{Version: vrrpcompat.V2, DownTimerAdverts: 3})
		}
		if w.lost != tt.lost || w.heard.HeardAt == 0 {
			t.Errorf("%s: got %+v", name, w)
		}
	}
}

func TestPeersBestPriorityCountsOnlyForOneMastership(t *testing.T) {
	var w peerWatch
	for i, tt := range []struct {
		state       vrrpcompat.State
		heard, want uint8
	}{{vrrpcompat.Backup, 200, 200}, {vrrpcompat.Backup, 140, 200}, {vrrpcompat.Master, 0, 200}, {vrrpcompat.Backup, 160, 160}} {
		now := time.Duration(i+1) * time.Second
		st := vrrpnet.Status{State: tt.state}
		if tt.heard > 0 {
			st.LastHeard = vrrpnet.Speaker{Addr: netip.MustParseAddr("192.0.2.2"), Priority: tt.heard, HeardAt: now}
		}
		w = w.step(now, st, vrrpcompat.MachineConfig{})
		if w.best != tt.want {
			t.Errorf("after step %d the best priority is %d, want %d", i, w.best, tt.want)
		}
	}
}
