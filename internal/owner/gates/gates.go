// Package gates passes one group's lease to all of the group's gates, and distributes the group's
// addresses over them. Every renewal passes through it. A group has one gate of its own, and one
// Slot for each instance that VRRP can silence alone; see internal/vrrp/DESIGN.md.
package gates

import (
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/vip"
)

// Gates are the gate of a group and those of its slots. A lease is renewed and
// revoked for all; a slot's own is opened when VRRP permits it.
type Gates struct {
	main *vip.Gate

	mu    sync.Mutex
	slots []*Slot // replaced, not changed
}

// New makes the gates of a group that has no slot yet.
func New(main *vip.Gate) *Gates { return &Gates{main: main} }

// Slots returns the slots of the group. The caller must not change the list.
func (g *Gates) Slots() []*Slot {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.slots
}

// Add makes the slot follow the group's lease.
func (g *Gates) Add(s *Slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slots = append(g.slots[:len(g.slots):len(g.slots)], s)
}

// Remove forgets a slot that has no addresses.
func (g *Gates) Remove(s *Slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slots = slices.DeleteFunc(slices.Clone(g.slots), func(x *Slot) bool { return x == s })
}

// Term returns the open term of the group, and false if its gate is shut.
func (g *Gates) Term() (uint64, bool) { return g.main.Term() }

// Open opens the group's own gate.
func (g *Gates) Open(term uint64) bool { return g.main.Open(term) }

// Renew renews whatever is open for the term.
func (g *Gates) Renew(term uint64, until time.Duration) {
	g.main.Renew(term, until)
	for _, s := range g.Slots() {
		s.Gate.Renew(term, until)
	}
}

// Shut silences everything before it returns.
func (g *Gates) Shut() { vip.ShutAll(g.each()...) }

// Settle waits until the kernel enforces the last change of every gate.
func (g *Gates) Settle() {
	for _, gate := range g.each() {
		gate.Settle()
	}
}

func (g *Gates) each() []*vip.Gate {
	out := []*vip.Gate{g.main}
	for _, s := range g.Slots() {
		out = append(out, s.Gate)
	}
	return out
}
