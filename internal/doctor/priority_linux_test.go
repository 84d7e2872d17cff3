package doctor

import (
	"testing"

	"github.com/raftvip/raftvip/internal/sys/sched"
)

// A test has no real-time priority, like a daemon that was refused one.
func TestMissingRealTimePriorityCountsOnlyIfItWasWanted(t *testing.T) {
	for value, want := range map[string]bool{"": false, "1": true} {
		t.Setenv(sched.EnvRealTime, value)
		var f Facts
		f.readPriority()
		if f.RealTimeRefused != want {
			t.Errorf("with %s=%s, RealTimeRefused = %v, want %v", sched.EnvRealTime, value, f.RealTimeRefused, want)
		}
	}
}
