package daemontest

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// Units is the service.Manager of a machine. The zero value has no service that runs.
type Units struct {
	mu      sync.Mutex
	all     map[string]*unit
	changed wait.Signal
	// setUpTakes is how long Track takes.
	setUpTakes time.Duration
}

type unit struct {
	runs, tracked bool
	since         time.Time // of the marker
}

func (u *Units) change(name string, apply func(*unit)) {
	defer u.changed.Notify()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[string]*unit{}
	}
	if u.all[name] == nil {
		u.all[name] = &unit{}
	}
	s := u.all[name]
	before := s.runs && s.tracked
	if apply(s); !before {
		s.since = time.Now()
	}
}

// Set starts or stops a service.
func (u *Units) Set(name string, runs bool) { u.change(name, func(s *unit) { s.runs = runs }) }

// SlowDown makes each later set-up of tracking take that long.
func (u *Units) SlowDown(by time.Duration) { u.change("", func(*unit) { u.setUpTakes = by }) }

// Tracks reports whether the tracking unit of a service is enabled.
func (u *Units) Tracks(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.all[name] != nil && u.all[name].tracked
}

// Track implements service.Manager.
func (u *Units) Track(ctx context.Context, name string) error {
	u.mu.Lock()
	takes := u.setUpTakes
	u.mu.Unlock()
	if err := wait.Sleep(ctx, takes); err != nil {
		return err
	}
	u.change(name, func(s *unit) { s.tracked = true })
	return nil
}

// Untrack implements service.Manager.
func (u *Units) Untrack(_ context.Context, name string) error {
	u.change(name, func(s *unit) { s.tracked = false })
	return nil
}

// UpSince implements service.Manager.
func (u *Units) UpSince(name string) (time.Time, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if s := u.all[name]; s != nil && s.runs && s.tracked {
		return s.since, true
	}
	return time.Time{}, false
}

// Watch implements service.Manager.
func (u *Units) Watch(ctx context.Context, changed func()) error {
	woken := make(wait.Token, 1)
	for u.changed.Subscribe(woken); ; {
		changed()
		select {
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}

// Caveat implements service.Manager.
func (*Units) Caveat(context.Context, string) string { return "" }
