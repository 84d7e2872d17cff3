package inplace

import (
	"errors"
	"sync"
	"time"
)

// A Guard lets addresses answer from one process to the next: a *guard.Guard.
type Guard interface {
	Carry(groups []uint32, until time.Duration) error
	EndCarry()
}

// A Carrier is one use of Guard.Carry, for the leases of several groups. It ends when any of them is given up, also
// if that happens before it has begun.
type Carrier struct {
	guard Guard

	mu    sync.Mutex
	until time.Duration // 0 before Begin
	ended bool
}

// NewCarrier returns a Carrier that has begun if until is not 0, because the last process has left it.
func NewCarrier(g Guard, until time.Duration) *Carrier { return &Carrier{guard: g, until: until} }

// Begin is Guard.Carry.
func (c *Carrier) Begin(groups []uint32, until time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return errors.New("this node has just given up a lease")
	}
	c.until = until
	return c.guard.Carry(groups, until)
}

// End silences the carried addresses. It is group.Carried.End.
func (c *Carrier) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.until != 0 && !c.ended {
		c.guard.EndCarry()
	}
	c.ended = true
}

// Runs reports whether the carried addresses answer.
func (c *Carrier) Runs(now time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.ended && now < c.until
}
