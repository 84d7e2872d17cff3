package vrrp

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// The master's application crashes, and is down for a third, or for two thirds, of each period.
func TestFlappingServiceLosesToThePeer(t *testing.T) {
	const bound = 50 * time.Second
	other := weightedScript{testsOther, 5 * time.Second, 3, largeWeight}
	none := weightedScript{tests: noScript}
	for _, of := range []site{{script: none, hook: noHook}, {script: other, hook: noHook}, {script: other, hook: hookMails}, {onlyCheck: true, script: other, hook: noHook}} {
		for _, period := range []time.Duration{3 * simTick, 9 * simTick, 1500 * time.Millisecond, 3 * time.Second, 6 * time.Second, 12 * time.Second, 21 * time.Second} {
			for _, down := range []time.Duration{period / 3, period * 2 / 3} {
				settles := period-down >= 10*time.Second // these are single failures, which the table of sites has
				if isShort := of.onlyCheck && down < 5*time.Second; settles || isShort {
					continue
				}
				of.preemption = preempts
				s, err := newSimSite(of, false, startRaftvip)
				testutil.Must(t, err)
				s.node.crashes = true
				restarts(int(4*bound/period), down, period+simTick)(s.node)
				s.run(bound)
				s.outage = 0
				s.run(2 * bound)
				if !s.peer.answers || s.outage > 0 || s.moves != 1 {
					t.Errorf("%v down for %v of %v: %d moves, and an outage of %v after the first %v; want one move, and none", of, down, period, s.moves, s.outage, bound)
				}
			}
		}
	}
}

func TestOperatorsRestartsMoveNothing(t *testing.T) {
	s, err := newSimSite(site{script: weightedScript{tests: noScript}, hook: hookMails, preemption: preempts}, false, startRaftvip)
	testutil.Must(t, err)
	restarts(12, 300*time.Millisecond, 8*time.Second)(s.node)
	s.run(eventLasts)
	if s.moves > 0 {
		t.Errorf("the address has moved %d times, want it to stay", s.moves)
	}
}
