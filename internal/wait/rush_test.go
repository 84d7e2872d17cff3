package wait_test

import (
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
)

func TestTakeoversDelayOtherWorkForALimitedTime(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		steps          int // 2 ms apart, each for 3 ms
		asks, proceeds time.Duration
	}{
		"no takeover":                          {0, ms, ms},
		"one step":                             {1, ms, 3 * ms},
		"further steps extend it":              {10, ms, 21 * ms},
		"afterwards":                           {1, 5 * ms, 5 * ms},
		"endless steps do not starve the work": {200, ms, 100 * ms},
		"the work then has its turn":           {200, 199 * ms, 199 * ms},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			var rush wait.Rush
			var takeover sync.WaitGroup
			defer takeover.Wait()
			began := time.Now()
			takeover.Go(func() {
				for range tt.steps {
					rush.Extend(3 * ms)
					time.Sleep(2 * ms)
				}
			})
			time.Sleep(tt.asks)
			if got, want := rush.Running(), tt.proceeds > tt.asks; got != want {
				t.Errorf("%s: running %t, want %t", name, got, want)
			}
			if <-rush.Over(); time.Since(began) != tt.proceeds {
				t.Errorf("%s: the work proceeds after %v, want %v", name, time.Since(began), tt.proceeds)
			}
		})
	}
}
