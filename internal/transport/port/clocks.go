package port

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

// clockFaultLasts is how long a handshake failure due to clocks is reported. A node calls each
// member more often than that.
const clockFaultLasts = time.Minute

// ClockFaults records the members whose certificates are not valid by this node's wall clock. Open
// connections keep working, so such nodes look half alive to each other.
type ClockFaults struct {
	mu   sync.Mutex
	last map[string]clockFault // by node ID
}

type clockFault struct {
	err error
	at  time.Time
}

// note records the result of dialling a node, and reports whether it is a new clock fault.
func (c *ClockFaults) note(nodeID string, err error, now time.Time) (news bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(now)
	if err == nil {
		delete(c.last, nodeID)
	}
	if nodeID == "" || !errors.Is(err, pki.ErrClock) {
		return false
	}
	if c.last == nil {
		c.last = make(map[string]clockFault)
	}
	_, known := c.last[nodeID]
	c.last[nodeID] = clockFault{err, now}
	return !known
}

func (c *ClockFaults) forgetLocked(now time.Time) {
	maps.DeleteFunc(c.last, func(_ string, f clockFault) bool { return now.Sub(f.at) >= clockFaultLasts })
}

// Of returns the pki.ErrClock that recently prevented a connection to a node, or nil.
func (c *ClockFaults) Of(nodeID string, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(now)
	return c.last[nodeID].err
}
