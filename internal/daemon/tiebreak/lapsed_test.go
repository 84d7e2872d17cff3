package tiebreak_test

import (
	"slices"
	"testing"
	"time"

	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The preferred node returns, and is elected while the lease of its stand-in has lapsed. It must wait as any backup does.
func TestStandInWhoseLeaseHasLapsedGoesFirstWhenItsPeerReturns(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.owner.Kill()
		time.Sleep(time.Second)
		p.owner.Events()
		p.standby.Events()
		// The stand-in's next question to the gateway is lost, which ends its lease shortly before the election.
		time.AfterFunc(400*time.Millisecond, func() { time.AfterFunc(120*time.Millisecond, p.standby.Pause()) })
		time.AfterFunc(300*time.Millisecond, p.owner.Start)
		gap := p.gap(dt.VIP, 3*time.Second, func() {})
		if gap == 0 || gap > timeout {
			t.Errorf("the address was silent for %v, want a lapse of at most %v", gap, timeout)
		}
		if events := p.owner.Events(); slices.Contains(events, "answers "+dt.VIP.String()) {
			t.Errorf("the returning node has taken the address at once: %v", events)
		}
		if events := p.standby.Events(); slices.Contains(events, "delete "+dt.VIP.String()) {
			t.Errorf("the stand-in has given the address up: %v", events)
		}
		p.AwaitOwner(dt.VIP, p.owner)
	})
}
