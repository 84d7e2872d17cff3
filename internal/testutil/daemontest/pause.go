package daemontest

import (
	"cmp"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A pauseClock stands still while its machine is paused, as under a hypervisor that hides pauses.
type pauseClock struct {
	mu              sync.Mutex
	stoppedAt, lost time.Duration
}

func (c *pauseClock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.stoppedAt, boottime.Now()) - c.lost
}

// Pause cuts the machine off, and stops the clock by which pauses are measured. Its timers and leases go on.
func (m *Machine) Pause() (resume func()) {
	c, heal, began := &m.current().clock, m.Isolate(), boottime.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stoppedAt = began
	return sync.OnceFunc(func() {
		c.mu.Lock()
		c.stoppedAt, c.lost = 0, c.lost+boottime.Now()-began
		c.mu.Unlock()
		heal()
	})
}
