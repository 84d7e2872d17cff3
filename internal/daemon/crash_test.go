package daemon_test

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/wait"
)

func TestCrashMovesTheAddressBeforeItsMarkerGoes(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		for range 2 {
			time.Sleep(wait.UntilAligned(time.Second) + 300*time.Millisecond) // between two looks at the processes
			p.first.Units.Kill(haproxy)
			if time.Sleep(50 * time.Millisecond); p.Owner(daemontest.VIP) != p.second {
				t.Fatalf("%v owns after the crash", p.Owner(daemontest.VIP))
			}
			p.after(2*time.Second, p.second, "degraded: service haproxy is down on n1: it crashed")
			p.first.Units.Set(haproxy, false)
			p.first.Units.Set(haproxy, true)
			p.after(2*time.Minute, p.first, "healthy")
		}
	})
}
