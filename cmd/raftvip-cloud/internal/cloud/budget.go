package cloud

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A budget lets max moves through in an hour: half of them at once, and the rest one by one, so that an
// instance which has used them up need not wait for long. Two owners that both believe in their right,
// such as two clusters with the same address, do not go on at the pace of their checks, and an account's
// limits hold.
type budget struct {
	max  int           // at least 1
	free time.Duration // when all of it is there again, as boottime.Now
}

func (b *budget) interval() time.Duration { return 2 * time.Hour / time.Duration(b.max) }

// wait is how long it takes until there is one move; 0 or less: there is.
func (b *budget) wait(now time.Duration) time.Duration {
	atOnce := time.Duration(b.max+1) / 2
	return b.free - now - (atOnce-1)*b.interval()
}

func (b *budget) spend(now time.Duration) { b.free = max(b.free, now) + b.interval() }

// budgets are those of the instances of a "cloud" block.
type budgets struct {
	max int

	mu  sync.Mutex
	all map[string]*budget
}

// A move is what one Ensure changes. However many requests that takes, it counts once, and only if
// one of them was carried out.
type move struct {
	*budgets
	instance string
	counted  bool // by mu
}

func (m *move) budget() *budget {
	b := m.all[m.instance]
	if b == nil {
		b = &budget{max: m.max}
		m.all[m.instance] = b
	}
	return b
}

// check returns an error where the instance has moved too often, or this is no move.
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
	return context.WithValue(ctx, moveKey{}, &move{budgets: b, instance: instance})
}

// moveOf is the move that ctx is of, or nil: only Ensure may change anything.
func moveOf(ctx context.Context) *move {
	m, _ := ctx.Value(moveKey{}).(*move)
	return m
}
