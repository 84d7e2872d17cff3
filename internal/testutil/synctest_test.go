package testutil

import (
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

// TestSynctestWrapperSurvivesConcurrentExpiredTimers does what kills the race detector in a bubble with two threads. Its bubbles
// end at different times, and the threads must come back with the last.
func TestSynctestWrapperSurvivesConcurrentExpiredTimers(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	t.Cleanup(func() {
		if now := runtime.GOMAXPROCS(0); now != before {
			t.Errorf("GOMAXPROCS is %d after the bubbles, and was %d", now, before)
		}
	})
	for _, timers := range []int{5000, 20000} {
		t.Run(strconv.Itoa(timers), func(t *testing.T) {
			t.Parallel()
			Synctest(t, func(*testing.T) {
				var wg sync.WaitGroup
				for range 8 {
					wg.Go(func() {
						for range timers {
							<-time.After(0)
						}
					})
				}
				wg.Wait()
			})
		})
	}
}
