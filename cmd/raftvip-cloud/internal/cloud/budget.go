package cloud

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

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
