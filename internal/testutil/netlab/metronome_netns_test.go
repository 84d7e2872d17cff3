package netlab

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestRealTimeObserversLeaveOneProcessorFree: together, real-time metronomes cannot run on every processor.
func TestRealTimeObserversLeaveOneProcessorFree(t *testing.T) {
	Require(t, Netns)
	taken := map[int]bool{}
	for range 4 {
		var attr *unix.SchedAttr
		var allowed unix.CPUSet
		looked := make(chan error, 1)
		m := startMetronome(time.Millisecond, -1, func(_, _ time.Duration) {
			if attr == nil {
				var err error
				attr, err = unix.SchedGetAttr(0, 0)
				looked <- errors.Join(err, unix.SchedGetaffinity(0, &allowed))
			}
		})
		if err := <-looked; err != nil {
			t.Fatal(err)
		}
		m.stop()
		for cpu := range 1024 {
			if attr.Policy == unix.SCHED_FIFO && allowed.IsSet(cpu) {
				taken[cpu] = true
			}
		}
	}
	if len(taken) >= runtime.NumCPU() {
		t.Errorf("real-time threads may run on all processors: %v", taken)
	}
}
