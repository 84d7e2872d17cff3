package cloud

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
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

// A budget allows max moves per hour. Half are available at once and the rest are added one by one,
// so an instance that has used them up does not wait long. The budget slows down two owners that
// compete for an address, such as two clusters, and protects the account's rate limits.
type budget struct {
	max  int           // at least 1
	free time.Duration // when all of it is there again, as boottime.Now
}

func (b *budget) interval() time.Duration { return 2 * time.Hour / time.Duration(b.max) }

// wait returns the time until a move is available; 0 or less means now.
func (b *budget) wait(now time.Duration) time.Duration {
	atOnce := time.Duration(b.max+1) / 2
	return b.free - now - (atOnce-1)*b.interval()
}

func (b *budget) spend(now time.Duration) { b.free = max(b.free, now) + b.interval() }

// budgets holds the budget of each instance of a "cloud" block.
type budgets struct {
	max int

	mu  sync.Mutex
	all map[string]*budget
}

// A move is the set of changes made by one Ensure. It counts once against the budget, and only if
// at least one of its requests was executed.
type move struct {
	*budgets
	instance string
	counted  bool // by mu
	progress
}

func (m *move) budget() *budget {
	b := m.all[m.instance]
	if b == nil {
		b = &budget{max: m.max}
		m.all[m.instance] = b
	}
	return b
}

// check returns an error if the budget is used up or m is nil.
func (m *move) check() error {
	if m == nil {
		return &message.Error{Class: message.Expired, Text: "no change is allowed: the request is read-only"}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	wait := m.budget().wait(boottime.Now())
	if m.counted || wait <= 0 {
		return nil
	}
	return &message.Error{
		Class: message.Throttled, RetryAfterMS: max(wait.Milliseconds(), 1),
		Text: fmt.Sprintf("the addresses of %s have moved too often (max_moves %d an hour); the next move may be in %s", m.instance, m.max, wait.Round(time.Second)),
	}
}

func (m *move) count() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.counted {
		m.counted = true
		m.budget().spend(boottime.Now())
	}
}

type moveKey struct{}

func (b *budgets) withMove(ctx context.Context, instance string) context.Context {
	return context.WithValue(ctx, moveKey{}, &move{budgets: b, instance: instance, progress: progress{accepted: make(map[string]bool)}})
}

// moveOf returns the move in ctx, or nil. Only Ensure has one, so only Ensure may make changes.
func moveOf(ctx context.Context) *move {
	m, _ := ctx.Value(moveKey{}).(*move)
	return m
}
