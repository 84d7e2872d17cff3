package vip

import (
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A Gate is the single writer of one group's guard deadline. Every store happens under one mutex
// and belongs to one opening, so a renewal that was calculated before Shut and arrives after it has
// no effect.
//
// A term identifies one period of ownership. The Raft term is enough if acknowledgements received
// before a Shut are still valid after the next Open of the same term. A caller that releases the
// voters from their promise while it stays leader must use a counter that also grows with each
// release.
type Gate struct {
	guard Guard
	group uint32
	now   func() time.Duration

	mu       sync.Mutex
	valid    func() // called with mu held when the gate turns valid; may be nil
	open     bool
	ended    bool          // shut permanently; another gate may have its number
	term     uint64        // highest term opened
	deadline time.Duration // as stored in the guard
	openings uint64        // times the gate turned from not valid to valid
}

// NewGate returns a shut gate for the group and sets the group's deadline to 0. A nil guard means
// NoGuard. A nil clock means CLOCK_BOOTTIME.
func NewGate(guard Guard, group uint32, now func() time.Duration) *Gate {
	if guard == nil {
		guard = NoGuard{}
	}
	if now == nil {
		now = boottime.Now
	}
	guard.SetDeadline(group, 0)
	return &Gate{guard: guard, group: group, now: now}
}

// Group returns the group's number in the guard.
func (g *Gate) Group() uint32 { return g.group }

// onValid registers f to be called whenever the gate turns valid. f must not block.
func (g *Gate) onValid(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.valid = f
}

// end shuts the gate permanently. Later calls do not touch the group's deadline, because another
// gate may have its number by then.
func (g *Gate) end() {
	g.mu.Lock()
	g.open = false
	g.store(0)
	g.ended = true
	g.mu.Unlock()
	g.guard.Settle(g.group)
}

// Open permits renewals for this term. The deadline stays 0, and the gate invalid, until the first
// Renew. Opening the term that is already open changes nothing. Open returns false for a term lower
// than an earlier one, and after the gate's Holding is closed.
func (g *Gate) Open(term uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term < g.term || g.ended {
		return false
	}
	if g.open && term == g.term {
		return true
	}
	// A new term must not inherit the previous term's deadline.
	g.store(0)
	g.open, g.term = true, term
	return true
}

// Renew moves the deadline forward to until and reports whether it did. It does nothing unless the
// gate is open for exactly this term.
//
// until must be the send time of the acknowledged heartbeat plus the lease length, never the
// current time plus the lease length. A process that was paused then stores a time in the past.
func (g *Gate) Renew(term uint64, until time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.open || term != g.term || until <= g.deadline {
		return false
	}
	now := g.now()
	turnsValid := g.deadline <= now && until > now
	g.store(until)
	if turnsValid {
		g.openings++
		if g.valid != nil {
			g.valid()
		}
	}
	return true
}

// Shut silences the addresses and returns when the kernel has complied. The gate stays shut until
// the next Open.
func (g *Gate) Shut() { ShutAll(g) }

// ShutAll shuts several gates together. It stores all deadlines first and then waits for the
// kernel, if the guard needs that, at most until the latest lease expires. It also waits for a gate
// that another goroutine has just shut.
func ShutAll(gates ...*Gate) {
	for _, g := range gates {
		g.mu.Lock()
		g.open = false
		g.store(0)
		g.mu.Unlock()
	}
	// Wait without the mutex, so that Valid does not block meanwhile.
	for _, g := range gates {
		g.guard.Settle(g.group)
	}
}

// Settle returns when the kernel enforces the last stored deadline. If another goroutine has just
// shut the gate, the addresses are silent by then.
func (g *Gate) Settle() { g.guard.Settle(g.group) }

// Valid reports whether the group may answer and announce at now.
func (g *Gate) Valid(now time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.open && g.deadline > now
}

// Deadline returns the stored deadline; 0 means shut.
func (g *Gate) Deadline() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.deadline
}

// Term returns the open term, and false if the gate is shut.
func (g *Gate) Term() (uint64, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.term, g.open
}

// Lease returns the open term and the stored deadline; 0 and 0 if the gate is shut.
func (g *Gate) Lease() (term uint64, until time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.open || g.deadline == 0 {
		return 0, 0
	}
	return g.term, g.deadline
}

// state returns Valid(now) and how often the gate has turned valid. A changed count means that the
// gate was invalid for a while, so the addresses must be announced again.
func (g *Gate) state(now time.Duration) (valid bool, openings uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.open && g.deadline > now, g.openings
}

// store is called with mu held.
func (g *Gate) store(deadline time.Duration) {
	if g.ended {
		return
	}
	g.deadline = deadline
	g.guard.SetDeadline(g.group, deadline)
}
