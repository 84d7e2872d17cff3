package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A migrated pair keeps keepalived's timeout, and a call to a dead peer lasts twice as long. The address is down during the stop.
func TestStopOfASurvivorWaitsForNoCallToItsDeadPeer(t *testing.T) {
	const file = "raft {\n heartbeat_timeout 3s\n}\n"
	for dead := range 2 {
		for _, after := range []time.Duration{10 * time.Second, 12 * time.Second, 14 * time.Second, 61 * time.Second} {
			t.Run(fmt.Sprintf("node %d, after %v", dead, after), func(t *testing.T) {
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					all := w.Start(file+daemontest.File(150), file+daemontest.File(100))
					time.Sleep(30 * time.Second)
					all[dead].PowerOff()
					time.Sleep(after)
					survivor := all[1-dead]
					for range 2 { // the second process has never heard its peer
						w.AwaitOwner(daemontest.VIP, survivor)
						began := time.Now()
						survivor.Stop()
						if took := time.Since(began); took > 100*time.Millisecond {
							t.Errorf("the stop took %v, want no wait", took)
						}
						survivor.Start()
						time.Sleep(after)
					}
				})
			})
		}
	}
}
