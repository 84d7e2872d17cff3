package gates

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/vip"
)

// A Slot is one instance's gate, with its own deadline in the guard, and the addresses under that
// gate. It lets VRRP silence this instance's addresses while other instances under the same group
// lease keep serving.
type Slot struct {
	Gate    *vip.Gate
	Holding Holding
	// OwnLease: there is no Raft lease, so the gate follows the virtual router's own lease.
	OwnLease bool
	// Unguarded: no guard silences the addresses when the gate shuts, so they must be deleted before
	// the peers learn that they are free.
	Unguarded bool

	mu sync.Mutex
	// generation counts the virtual routers that have controlled this slot. losses counts their
	// reports of not being master.
	generation, losses uint64
	free               bool // no virtual router controls the slot
	master             bool // the controlling router is master
}

// Attach gives a new virtual router control of the slot and returns the sink for its losses. With
// keep, the current permission stays until the first loss.
func (s *Slot) Attach(keep bool) Sink {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
	s.master = keep && (s.master || s.free)
	s.free = false
	if !s.master {
		s.Gate.Shut()
	}
	return Sink{s, s.generation}
}

// Detach ends the control of any virtual router: Raft alone decides.
func (s *Slot) Detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation++
	s.free, s.master = true, false
}

// Revoke silences the slot until a virtual router is seen to be master.
func (s *Slot) Revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free, s.master = false, false
	s.Gate.Shut()
}

// A Sink receives one virtual router's reports that it is not master.
type Sink struct {
	slot       *Slot
	generation uint64
}

// Renew implements vrrpnet.Sink. It ignores VRRP's lease if the slot has a Raft lease.
func (k Sink) Renew(until time.Duration) {
	if !k.slot.OwnLease {
		return
	}
	if term, ok := k.slot.Gate.Term(); ok {
		k.slot.Gate.Renew(term, until)
	}
}

// deleteWithin bounds how long a loss waits for addresses to be deleted where no
// guard silences them.
const deleteWithin = 100 * time.Millisecond

// Backup implements vrrpnet.Sink: when it returns, the slot is silent.
func (k Sink) Backup(string) {
	if !k.lose() || !k.slot.Unguarded {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), deleteWithin)
	defer cancel()
	_ = k.slot.Holding.Release(ctx) // the reconciler retries, and reports what it cannot delete
}

func (k Sink) lose() bool {
	s := k.slot
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.generation != s.generation {
		return false
	}
	s.losses++
	s.master = false
	s.Gate.Shut()
	return true
}

// A Checkpoint holds the slot's counters from just before a virtual router's state is read.
type Checkpoint struct{ generation, Losses uint64 }

// Checkpoint returns the slot's counters.
func (s *Slot) Checkpoint() Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Checkpoint{s.generation, s.losses}
}

// Mastered records that the virtual router was master at some time since m. It does nothing if a
// loss was reported since m, because the order of the two events is unknown.
func (s *Slot) Mastered(m Checkpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == m.generation && s.losses == m.Losses {
		s.master = true
	}
}

// Permitted reports whether VRRP permits the addresses here.
func (s *Slot) Permitted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.free || s.master
}

// Open opens the gate for the term if VRRP permits it. It holds the same lock as lose, so no gate
// opens after a loss. fresh reports that the gate was not yet open for this term.
func (s *Slot) Open(term uint64) (opened, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.free && !s.master {
		return false, false
	}
	now, ok := s.Gate.Term()
	return s.Gate.Open(term), !ok || now != term
}
