package daemon

import (
	"testing"
	"time"
)

func TestMinHeartbeatLeavesHalfOfTheLease(t *testing.T) {
	for _, lateness := range []time.Duration{time.Millisecond, 3 * time.Second} {
		h := minHeartbeat(lateness)
		if left := time.Duration(0.9*float64(h)) - lateness; left < h*2/5 {
			t.Errorf("lateness %s: at heartbeat_timeout %s only %s of the lease are left", lateness, h, left)
		}
	}
}
