package wait

import (
	"context"
	"sync"
	"time"
)

// rushLimit ends a rush that is extended again and again. The next one cannot begin for as long, so
// that postponed work gets at least half of the time.
const rushLimit = 100 * time.Millisecond

// A Rush marks the milliseconds in which a node takes part in a takeover. Work that no address
// depends on waits for its end, and leaves the processor and the disk to the takeover. The zero value
// is ready to use. A nil Rush never begins.
type Rush struct {
	mu           sync.Mutex
	over         chan struct{} // nil between rushes
	began, until time.Time
	notBefore    time.Time
}

// noRush is the result of Over between rushes.
var noRush = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// Extend is called at each step of a takeover. The rush lasts for at least d from now.
func (r *Rush) Extend(d time.Duration) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if until := now.Add(d); until.After(r.until) {
		r.until = until
	}
	if r.over == nil && !now.Before(r.notBefore) {
		r.over, r.began = make(chan struct{}), now
		time.AfterFunc(min(d, rushLimit), r.expire)
	}
}

// expire ends the rush, unless it has been extended.
func (r *Rush) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted, allowed := time.Until(r.until), rushLimit-time.Since(r.began)
	if left := min(wanted, allowed); left > 0 {
		time.AfterFunc(left, r.expire)
		return
	}
	if wanted > 0 {
		r.notBefore = time.Now().Add(rushLimit)
	}
	close(r.over)
	r.over = nil
}

// Over returns a channel that is closed when the present rush ends, or at once if there is none.
func (r *Rush) Over() <-chan struct{} {
	if r == nil {
		return noRush
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over == nil {
		return noRush
	}
	return r.over
}

// Running reports whether a rush is in progress.
func (r *Rush) Running() bool { return r.Over() != noRush }

type urgentKey struct{}

// Urgently marks the requests of a context as ones that a failover or an operator waits for. They
// may skip a backoff that routine requests obey.
func Urgently(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// IsUrgent reports whether ctx comes from Urgently.
func IsUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }
