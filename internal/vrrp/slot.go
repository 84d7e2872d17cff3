package vrrp

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// A slot is one instance's gate, with its own deadline in the guard, and the addresses under that
// gate. It lets VRRP silence this instance's addresses while other instances under the same group
// lease keep serving.
type slot struct {
	name    string // of the instance
	gate    *vip.Gate
	holding Holding
	// lease: there is no Raft lease, so the gate follows the virtual router's own lease.
	lease bool
	// slow: no guard silences the addresses when the gate shuts, so they must be deleted before the
	// peers learn that they are free.
	slow bool

	mu sync.Mutex
	// generation counts the virtual routers that have controlled this slot. losses counts their
	// reports of not being master.
	generation, losses uint64
	free               bool // no virtual router controls the slot
	master             bool // the controlling router is master
}

// attach gives a new virtual router control of the slot and returns the sink for its losses. With
// keep, the current permission stays until the first loss.
func (s *slot) attach(keep bool) vrrpnet.Sink {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
	s.master = keep && (s.master || s.free)
	s.free = false
	if !s.master {
		s.gate.Shut()
	}
	return slotSink{s, s.generation}
}

// detach ends the control of any virtual router: Raft alone decides.
func (s *slot) detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
	s.free, s.master = true, false
}

// revoke silences the slot until a virtual router is seen to be master.
func (s *slot) revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free, s.master = false, false
	s.gate.Shut()
}

// A slotSink receives one virtual router's reports that it is not master.
type slotSink struct {
	slot       *slot
	generation uint64
}

// Renew implements vrrpnet.Sink. It ignores VRRP's lease if the slot has a Raft lease.
func (k slotSink) Renew(until time.Duration) {
	if !k.slot.lease {
		return
	}
	if term, ok := k.slot.gate.Term(); ok {
		k.slot.gate.Renew(term, until)
	}
}

// deleteWithin bounds how long a loss waits for addresses to be deleted where no
// guard silences them.
const deleteWithin = 100 * time.Millisecond

// Backup implements vrrpnet.Sink: when it returns, the slot is silent.
func (k slotSink) Backup(string) {
	if !k.lose() || !k.slot.slow {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), deleteWithin)
	defer cancel()
	_ = k.slot.holding.Release(ctx) // the reconciler retries, and reports what it cannot delete
}

func (k slotSink) lose() bool {
	s := k.slot
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.generation != s.generation {
		return false
	}
	s.losses++
	s.master = false
	s.gate.Shut()
	return true
}

// A checkpoint holds the slot's counters from just before a virtual router's state is read.
type checkpoint struct{ generation, losses uint64 }

func (s *slot) checkpoint() checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	return checkpoint{s.generation, s.losses}
}

// mastered records that the virtual router was master at some time since m. It does nothing if a
// loss was reported since m, because the order of the two events is unknown.
func (s *slot) mastered(m checkpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == m.generation && s.losses == m.losses {
		s.master = true
	}
}

// permitted reports whether VRRP permits the addresses here.
func (s *slot) permitted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.free || s.master
}

// open opens the gate for the term if VRRP permits it. It holds the same lock as lose, so no gate
// opens after a loss. fresh reports that the gate was not yet open for this term.
func (s *slot) open(term uint64) (opened, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.free && !s.master {
		return false, false
	}
	now, ok := s.gate.Term()
	return s.gate.Open(term), !ok || now != term
}

// Gates are the gate of a group and those of its slots. A lease is renewed and
// revoked for all; a slot's own is opened when VRRP permits it.
type Gates struct {
	main *vip.Gate

	mu    sync.Mutex
	slots []*slot // replaced, not changed
}

// NewGates makes the gates of a group that has no slot yet.
func NewGates(main *vip.Gate) *Gates { return &Gates{main: main} }

func (g *Gates) all() []*slot {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.slots
}

func (g *Gates) add(s *slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slots = append(g.slots[:len(g.slots):len(g.slots)], s)
}

func (g *Gates) remove(s *slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slots = slices.DeleteFunc(slices.Clone(g.slots), func(x *slot) bool { return x == s })
}

// Term returns the open term of the group, and false if its gate is shut.
func (g *Gates) Term() (uint64, bool) { return g.main.Term() }

// Open opens the group's own gate.
func (g *Gates) Open(term uint64) bool { return g.main.Open(term) }

// Renew renews whatever is open for the term.
func (g *Gates) Renew(term uint64, until time.Duration) {
	g.main.Renew(term, until)
	for _, s := range g.all() {
		s.gate.Renew(term, until)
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
	for _, s := range g.all() {
		out = append(out, s.gate)
	}
	return out
}
