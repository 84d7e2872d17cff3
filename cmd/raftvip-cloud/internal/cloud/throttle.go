package cloud

import (
	"context"
	"sync"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// progress is what one Ensure has met. Only the goroutine of that Ensure may use it.
type progress struct {
	unread      error           // the throttled read that the current attempt goes on without
	unconfirmed error           // the throttled read that hides the result of a change
	accepted    map[string]bool // the changes of all attempts, by their description
}

// SkipRead reports whether a move may go on although a read has failed with err, which it may after
// a rate limit. The attempt is then Blind. Preflight and Observe never skip a read.
func SkipRead(ctx context.Context, err error) bool {
	m := moveOf(ctx)
	if m == nil || !Is(err, message.Throttled) {
		return false
	}
	m.unread = err
	return true
}

// Blind reports whether the attempt has skipped a read. It cannot know then that an address is
// already here. Its changes must be conditional, or affect nothing but the named addresses.
func Blind(ctx context.Context) bool {
	m := moveOf(ctx)
	return m != nil && m.unread != nil
}

// SkipWait is SkipRead for the result of an accepted change. The move is then answered as pending.
func SkipWait(ctx context.Context, err error) bool {
	skip := SkipRead(ctx, err)
	if skip {
		Unconfirmed(ctx)
	}
	return skip
}

// Unconfirmed has a Blind move answered as pending.
func Unconfirmed(ctx context.Context) {
	if Blind(ctx) {
		moveOf(ctx).unconfirmed = moveOf(ctx).unread
	}
}

// Change makes a change. A Blind attempt cannot see what earlier attempts have done, so it leaves
// out the changes that were accepted then and resumes with the next.
func Change(ctx context.Context, what string, change func() error) error {
	m := moveOf(ctx)
	if m == nil {
		return change()
	}
	if Blind(ctx) && m.accepted[what] {
		Unconfirmed(ctx)
		return nil
	}
	err := change()
	m.accepted[what] = err == nil
	return err
}

// explain names the rate limit in the error of a Blind attempt. Such an attempt may be refused only
// because its knowledge is outdated, which is no fault of the configuration.
func (p *progress) explain(err error) error {
	if p.unread == nil || !Is(err, message.Config) && !Is(err, message.Conflict) {
		return err
	}
	return &message.Error{Class: message.Throttled, Text: err.Error() + "; the current state is unknown: " + p.unread.Error()}
}

// A Memory keeps the results of reads for a move whose own reads are throttled. The zero value is
// empty. Callers must not modify a result.
type Memory[T any] struct {
	mu   sync.Mutex
	last map[string]T
}

// Read returns the result of read. If a move may skip the read, it returns the key's last result.
func (m *Memory[T]) Read(ctx context.Context, key string, read func() (T, error)) (T, error) {
	now, err := read()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch last, known := m.last[key]; {
	case err == nil && m.last == nil:
		m.last = map[string]T{key: now}
	case err == nil:
		m.last[key] = now
	case known && SkipRead(ctx, err):
		return last, nil
	case Is(err, message.Config):
		delete(m.last, key) // the object is gone, or must not be moved
	}
	return now, err
}
