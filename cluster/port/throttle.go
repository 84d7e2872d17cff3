package port

import (
	"context"
	"sync"
	"time"
)

// Limits on what one cluster's members may send to a process that serves other clusters too. All
// work for members, in CPU time, memory and writes, follows from what is read from them. An idle
// pair uses a few percent of this rate.
const (
	throttleRate  = 256 << 10 // bytes per second
	throttleBurst = 512 << 10 // bytes at once
	// throttleRead and throttleRequest are the extra cost, in bytes, of each read and of each node
	// API request.
	throttleRead    = 256
	throttleRequest = 4 << 10
	// branchConns limits the connections with one cluster's members.
	branchConns = 512
)

// A throttle rate-limits what one cluster's members send. All its connections wait when any of
// them has exceeded the limit.
type throttle struct {
	now func() time.Time

	mu    sync.Mutex
	spent budget
}

func newThrottle() *throttle {
	return &throttle{now: time.Now, spent: budget{rate: throttleRate, burst: throttleBurst}}
}

// take counts bytes, and returns how long to pause reading.
func (t *throttle) take(bytes int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spent.refill(t.now())
	t.spent.spent += float64(bytes)
	over := t.spent.spent - t.spent.burst
	if over <= 0 {
		return 0
	}
	return time.Duration(over / t.spent.rate * float64(time.Second))
}

// wait counts bytes against the cluster's limit on a shared port, and pauses if it is exceeded.
func (c *Conn) wait(bytes int) {
	limit := c.port.throttle
	if c.beats {
		limit = c.port.beatThrottle
	}
	if limit == nil || c.inner {
		return
	}
	left := limit.take(bytes)
	if left == 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.port.done:
	}
}

// Await applies the rate limit of a shared port to a node API request. Requests are short, but cost
// more CPU time than their size suggests.
func Await(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*Conn); ok {
		c.wait(throttleRequest)
	}
}
