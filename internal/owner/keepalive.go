package owner

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// handoverLimit exceeds the sum of a handover's timeouts, each of which is at most a promise or a
// short constant. A handover that takes longer hangs.
func handoverLimit(promise time.Duration) time.Duration { return 8*promise + 2*stopbudget.Release }

// keepAlive reports the loop as alive while it waits for other nodes, until stop is called. It ends
// after limit, so that the watchdog still detects a hung loop.
func (o *Owner) keepAlive(limit time.Duration) (stop func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-time.After(pollInterval):
				o.cfg.Beat()
				o.views.iterated(o.cfg.Now())
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
