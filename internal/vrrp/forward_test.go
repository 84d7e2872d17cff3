package vrrp

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRoutersThatChangeTogetherShareTheirWakeUps(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) { // on one processor
		const routers = 250
		var changes, seen, wakeUps atomic.Int32
		wake := merged(func() { wakeUps.Add(1); seen.Store(changes.Load()) })
		var all sync.WaitGroup
		together := make(chan struct{})
		for range routers {
			all.Go(func() { <-together; changes.Add(1); wake() })
		}
		synctest.Wait()
		close(together)
		all.Wait()
		if seen.Load() != routers || wakeUps.Load() > routers/2 {
			t.Errorf("%d wake-ups, the last of which saw %d changes; want few, and all %d", wakeUps.Load(), seen.Load(), routers)
		}
	})
}
