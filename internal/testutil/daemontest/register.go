package daemontest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// A Register is the store behind every register location of the world. It lies beyond the router.
type Register struct {
	w     *World
	cells map[string]string
	fault RegisterFault
	// turnedAway counts the requests while the register was absent.
	turnedAway atomic.Int64
}

// A RegisterFault is the condition of the register. The zero value is healthy.
type RegisterFault struct {
	// Slow is the longest delay of a request, and of its reply.
	Slow time.Duration
	// LateBy makes a create fail at once, and take effect up to that much later.
	LateBy time.Duration
	Absent bool
	// Unmounted makes the store an empty one in which every create succeeds.
	Unmounted bool
}

// Break sets the condition of the register.
func (r *Register) Break(f RegisterFault) (heal func()) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	r.fault = f
	return func() { r.Break(RegisterFault{}) }
}

// Fault returns the condition of the register.
func (r *Register) Fault() RegisterFault {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	return r.fault
}

// TurnedAway returns how many requests have failed at once.
func (r *Register) TurnedAway() int64 { return r.turnedAway.Load() }

// A registerClient is the pair.Register of one process.
type registerClient struct{ *process }

func (registerClient) Run(ctx context.Context) error { <-ctx.Done(); return nil }

// travel waits until a packet has arrived.
func (c registerClient) travel(d Direction) {
	n := c.w.Net
	n.mu.Lock()
	defer n.mu.Unlock()
	for pause := n.latency(d) + time.Duration(n.random.Int64N(int64(c.w.Register.fault.Slow+1))); ; pause = Heartbeat / 3 {
		n.mu.Unlock()
		time.Sleep(pause)
		if n.mu.Lock(); n.cuts[d]+n.callCuts[Direction{c.IP, Router}] <= 0 {
			return
		}
	}
}

// request runs serve in the store, even if the caller has given up or died by then.
func (c registerClient) request(ctx context.Context, serve func() string) (string, error) {
	if c.isDead() || c.w.Register.Fault().Absent {
		c.w.Register.turnedAway.Add(1)
		return "", errors.Join(wait.Sleep(ctx, time.Millisecond), errors.New("connection refused"))
	}
	replied := make(chan string, 1)
	go func() {
		c.travel(Direction{c.IP, Router})
		reply := serve()
		c.travel(Direction{Router, c.IP})
		replied <- reply
	}()
	select {
	case reply := <-replied:
		return reply, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// create writes a cell unless it exists, and returns its earlier value. An empty value only reads.
func (r *Register) create(cell, value string) (before string) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	if before = r.cells[cell]; before == "" {
		r.cells[cell] = value
	}
	return before
}

func (c registerClient) Create(ctx context.Context, cell, value string) (created bool, err error) {
	r := c.w.Register
	switch fault := r.Fault(); {
	case c.isDead():
	case fault.LateBy > 0:
		c.w.mu.Lock()
		defer c.w.mu.Unlock()
		time.AfterFunc(time.Duration(c.w.Net.random.Int64N(int64(fault.LateBy))), func() { r.create(cell, value) })
		return false, context.DeadlineExceeded
	case fault.Unmounted:
		return true, nil
	}
	before, err := c.request(ctx, func() string { return r.create(cell, value) })
	return before == "" && err == nil, err
}

func (c registerClient) Read(ctx context.Context, cell string) (value string, found bool, err error) {
	value, err = c.request(ctx, func() string { return c.w.Register.create(cell, "") })
	if err != nil || c.w.Register.Fault().Unmounted {
		return "", false, err
	}
	return value, value != "", nil
}
