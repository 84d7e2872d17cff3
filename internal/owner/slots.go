package owner

import (
	"context"
	"time"
)

// Slots is a semaphore that limits how many groups of one node are handed over at a time. A
// handover is a chain of short waits, and concurrent handovers lengthen each other's. A nil Slots
// sets no limit.
type Slots chan struct{}

// NewSlots returns a semaphore with n slots.
func NewSlots(n int) Slots { return make(Slots, n) }

// slotWait limits how long an owner postpones its handover while it waits for a slot.
const slotWait = time.Second

// tryAcquire takes a slot if one is free.
func (t Slots) tryAcquire() bool {
	if t == nil {
		return true
	}
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

// acquire waits for a slot. It returns false, without a slot, if ctx ends first.
func (t Slots) acquire(ctx context.Context) bool {
	if t == nil {
		return true
	}
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// release frees a slot.
func (t Slots) release() {
	if t != nil {
		<-t
	}
}

// A handoverSlot is one owner's use of the node's Slots.
//
// A handoverSlot is idle, waiting (waitingSince is set) or holding (held is set):
//
//	idle    -> holding  A handover is due, and a slot is free (ready). shutdown waits for a slot itself.
//	idle    -> waiting  A handover is due, and no slot is free.
//	waiting -> holding  A slot has become free. Run or ready takes it, and the iteration clears waitingSince.
//	waiting -> idle     The handover is no longer due, or starts without a slot after slotWait.
//	holding -> idle     The iteration has ended, the loop yields, or the handover at shutdown has ended (release).
//
// Invariant: an owner holds at most one slot, and holds none while Run waits for an event.
type handoverSlot struct {
	slots        Slots
	waitingSince time.Duration // 0 if the owner is not waiting
	held         bool          // released at the end of each loop iteration
}

// ready reports whether the handover may start now: a slot was free, or the owner has waited for
// slotWait and proceeds without one.
func (s *handoverSlot) ready(now time.Duration) bool {
	if s.waitingSince == 0 {
		s.waitingSince = now
	}
	s.held = s.held || s.slots.tryAcquire()
	if !s.held && now-s.waitingSince < slotWait {
		return false
	}
	s.waitingSince = 0
	return true
}

// awaited returns the channel on which a send acquires the slot, or nil if the owner is not
// waiting.
func (s *handoverSlot) awaited() Slots {
	if s.waitingSince == 0 {
		return nil
	}
	return s.slots
}

// release frees the slot if this owner holds one.
func (s *handoverSlot) release() {
	if s.held {
		s.held = false
		s.slots.release()
	}
}
