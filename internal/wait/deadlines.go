package wait

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// A Timer calls a function when it expires. Its methods behave as those of time.AfterFunc's result.
type Timer interface {
	Reset(time.Duration) bool
	Stop() bool
}

const (
	never = time.Duration(math.MaxInt64)
	// earlyRing is how much too early the alarm may stay set. One heartbeat postpones the deadlines
	// of many groups, and each would otherwise cost a system call.
	earlyRing = 5 * time.Millisecond
)

// Deadlines runs timers that every heartbeat postpones. A postponed time.Timer still wakes the process
// at its old time; these timers share an Alarm, which does not. A nil Deadlines uses package time.
type Deadlines struct {
	alarm ringer
	now   func() time.Duration

	mu      sync.Mutex
	pending []*deadline
	ringsAt time.Duration
}

// A ringer is an Alarm, or its stand-in for virtual time.
type ringer interface {
	Set(time.Duration)
	Wait()
}

func newDeadlines(alarm ringer, now func() time.Duration) *Deadlines {
	return &Deadlines{alarm: alarm, now: now, ringsAt: never}
}

// NewTimer returns a stopped timer. f must not block.
func (s *Deadlines) NewTimer(f func()) Timer {
	if s == nil {
		t := time.AfterFunc(time.Hour, f)
		t.Stop()
		return t
	}
	return &deadline{set: s, f: f, at: never}
}

// Run calls the functions of expired timers until ctx ends.
func (s *Deadlines) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { s.NewTimer(func() {}).Reset(0) })()
	for ctx.Err() == nil {
		s.alarm.Wait()
		for _, f := range s.takeExpired() {
			f()
		}
	}
}

func (s *Deadlines) takeExpired() (expired []func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	s.pending = slices.DeleteFunc(s.pending, func(d *deadline) bool {
		if d.at <= now {
			d.at, expired = never, append(expired, d.f)
		}
		return d.at == never
	})
	s.ringsAt = never
	s.armLocked(now)
	return expired
}

func (s *Deadlines) armLocked(now time.Duration) {
	first := never
	for _, d := range s.pending {
		first = min(first, d.at)
	}
	if first != never && (first < s.ringsAt || first-s.ringsAt > earlyRing) {
		s.ringsAt = first
		s.alarm.Set(first - now)
	}
}

// A deadline is a Timer of a Deadlines, whose mutex guards it.
type deadline struct {
	set *Deadlines
	f   func()
	at  time.Duration // never unless it is pending
}

// Reset implements Timer.
func (d *deadline) Reset(after time.Duration) (wasPending bool) {
	s := d.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if wasPending = d.at != never; !wasPending {
		s.pending = append(s.pending, d)
	}
	now := s.now()
	d.at = now + min(max(after, 0), never-now-1)
	s.armLocked(now)
	return wasPending
}

// Stop implements Timer.
func (d *deadline) Stop() (wasPending bool) {
	s := d.set
	s.mu.Lock()
	defer s.mu.Unlock()
	wasPending, d.at = d.at != never, never
	s.pending = slices.DeleteFunc(s.pending, func(other *deadline) bool { return other == d })
	return wasPending
}
