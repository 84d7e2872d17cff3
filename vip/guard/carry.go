package guard

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// carrying is the deadline of slotInherited. It has its own lock, because EndCarry must not wait for arming.
type carrying struct {
	mu    sync.Mutex
	until time.Duration
}

// CanCarry reports whether a mechanism can keep addresses answering from one process to the next.
func (k Kind) CanCarry() bool { return k == BPFTCX || k == BPFClsact }

// Carry takes the armed addresses out of their groups, and lets them answer until a fixed time, also after this
// process has exited. The caller must have made sure that no other node answers before then. The next process
// passes that time in Options.Carried, and Arm gives an address back to a group.
//
// Carry fails, and changes nothing, if an address is armed for another group than those given.
func (g *Guard) Carry(groups []uint32, until time.Duration) error {
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() || !g.Kind().CanCarry() {
		return errors.New("guard: carry: only an open eBPF guard can do that")
	}
	for a, group := range g.armed {
		if !slices.Contains(groups, group) {
			return fmt.Errorf("guard: carry: %s is on this node, which does not own it", a)
		}
	}
	g.setCarried(until)
	for a := range g.armed {
		g.armed[a] = slotInherited
	}
	if err := g.backend.arm(slotInherited, slices.Collect(maps.Keys(g.armed))); err != nil {
		return fmt.Errorf("guard: carry: %w", err)
	}
	return nil
}

// EndCarry silences the addresses that are still carried.
func (g *Guard) EndCarry() {
	if g.Carried() != 0 {
		g.setCarried(0)
	}
}

// Carried returns the time of Carry or of Options.Carried. It returns 0 after EndCarry, and if Open has not found
// that time running in the kernel.
func (g *Guard) Carried() time.Duration {
	g.carrying.mu.Lock()
	defer g.carrying.mu.Unlock()
	return g.carrying.until
}

func (g *Guard) setCarried(until time.Duration) {
	g.carrying.mu.Lock()
	defer g.carrying.mu.Unlock()
	g.carrying.until = until
	g.backend.setDeadline(slotInherited, until)
}

// Carries reports whether the dead process has called Guard.Carry with Options.Carried, and that time still runs.
func (r *Leftovers) Carries() bool {
	return survey(r.nl, r.ns, r.opts.PinDir, r.opts.Instance, r.opts.Now).carries(r.opts)
}

// carries reports whether exactly the carried addresses answer, until the time that the options expect.
func (e residue) carries(o Options) bool {
	isWhole := e.unread == nil && !e.table && !e.leased
	wasArmed := make(map[netip.Addr]bool, len(e.addrs))
	for _, a := range e.addrs {
		wasArmed[a] = true
	}
	unarmed := func(a netip.Addr) bool { return len(among(wasArmed, a)) == 0 }
	return isWhole && e.until == o.Carried && e.until > o.Now() && !slices.ContainsFunc(o.Leftovers, unarmed)
}
