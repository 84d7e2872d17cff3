package owner

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A Sink passes a group's lease to its gates on the caller's goroutine, so that a renewal or a
// revocation never waits for the ownership loop.
type Sink struct {
	gate Gate
	// lateness is the longest delay with which the guard silences the addresses. The lease is
	// shortened by it.
	lateness time.Duration
	// wake tells the loop that the lease has changed. One token is enough, because the loop reads
	// the latest state.
	wake chan struct{}
	// renewed is the lease expiry that was last passed to the gates.
	renewed atomic.Int64
	// lapse wakes the loop at that expiry.
	lapse wait.Timer
	// latest is the latest lease expiry received, not shortened. After it, no promise requires this
	// node to be silent.
	latest atomic.Int64
	// Release removes the addresses from the kernel; they are gone if it returns nil. It must be
	// set before the group runs. It is nil if shutting the gate silences the addresses.
	Release func(context.Context) error
}

// until returns the expiry of the current or last lease, as the kernel knows it.
func (s *Sink) until() time.Duration { return time.Duration(s.renewed.Load()) }

// NewSink returns the sink of a gate. lateness is the longest delay with which the guard silences
// the addresses. deadlines may be nil.
func NewSink(gate Gate, lateness time.Duration, deadlines *wait.Deadlines) *Sink {
	s := &Sink{gate: gate, lateness: lateness, wake: make(chan struct{}, 1)}
	s.lapse = deadlines.NewTimer(s.Notify)
	return s
}

// Renew implements group.LeaseSink.
func (s *Sink) Renew(term uint64, until time.Duration) {
	if latest := s.latest.Load(); int64(until) > latest {
		s.latest.CompareAndSwap(latest, int64(until)) // only one goroutine renews at a time
	}
	if !isOpenIn(s.gate, term) {
		// This node does not own in this term. The loop decides whether to open the gate.
		s.Notify()
		return
	}
	s.renewed.Store(int64(until - s.lateness))
	s.gate.Renew(term, until-s.lateness)
	s.lapse.Reset(until - s.lateness - boottime.Now() + time.Millisecond)
}

// Revoke implements group.LeaseSink. When it returns, the kernel no longer answers for the
// addresses. If the guard is not immediate, Revoke waits, at most until the lease expires. It also
// waits if the gate is already shut, because the goroutine that shut it may still be waiting for
// the kernel.
func (s *Sink) Revoke(term uint64) {
	open, ok := s.gate.Term()
	if ok || s.Release != nil { // each vote revokes; a standby's loop would only delay the election
		defer s.Notify()
	}
	switch {
	case !ok:
		s.gate.Settle()
	case open <= term:
		s.gate.Shut()
	default:
		return
	}
	s.awaitRemoval()
}

// awaitRemoval waits until the addresses are removed from the kernel, if the guard does not silence
// them. If they cannot be removed, their lifetime expires with the lease.
func (s *Sink) awaitRemoval() {
	if s.Release == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(s.latest.Load())-boottime.Now())
	defer cancel()
	for {
		err := s.Release(ctx)
		if err == nil {
			return
		}
		pause := time.Millisecond // The loop, unaware of the revocation, has wanted them again.
		if !errors.Is(err, vip.ErrOwned) {
			pause = time.Hour // Removal is impossible; wait for the lease to expire.
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Notify makes the ownership loop run an iteration at once.
func (s *Sink) Notify() {
	wait.Notify(s.wake)
}
