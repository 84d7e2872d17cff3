package cloud

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A takeover identifies an ownership of some addresses.
type takeover struct {
	lease     <-chan struct{} // a stand-in can own twice in one epoch
	epoch     uint64
	addresses []message.Address
}

func (t takeover) is(o takeover) bool {
	same := func(a, b message.Address) bool { return a.Address == b.Address }
	return t.lease == o.lease && t.epoch == o.epoch && slices.EqualFunc(t.addresses, o.addresses, same)
}

// A budget allows an owner to take its addresses back max times per hour, half of them at once. It slows down
// a fight, as with another cluster. A takeover is always free, and so is an attempt that fails.
type budget struct {
	max  int           // at least 1
	free time.Duration // when all of it is there again, as boottime.Now
	// settled is the last takeover that the provider has confirmed.
	settled takeover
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

// A move is the set of changes made by one Ensure.
type move struct {
	*budgets
	instance string
	takeover takeover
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
	if takesBack := m.budget().settled.is(m.takeover); !takesBack || wait <= 0 {
		return nil
	}
	return &message.Error{
		Class: message.Throttled, RetryAfterMS: max(wait.Milliseconds(), 1),
		Text: fmt.Sprintf("something else keeps moving the addresses of %s away (max_moves %d an hour); the next move may be in %s", m.instance, m.max, wait.Round(time.Second)),
	}
}

// confirmed records that the addresses have arrived.
func (m *move) confirmed(changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.budget()
	if changed && b.settled.is(m.takeover) {
		b.spend(boottime.Now())
	}
	b.settled = m.takeover
}

type moveKey struct{}

func (b *budgets) withMove(ctx context.Context, instance string, t takeover) context.Context {
	return context.WithValue(ctx, moveKey{}, &move{budgets: b, instance: instance, takeover: t, progress: progress{accepted: make(map[string]bool)}})
}

// moveOf returns the move in ctx, or nil. Only Ensure has one, so only Ensure may make changes.
func moveOf(ctx context.Context) *move {
	m, _ := ctx.Value(moveKey{}).(*move)
	return m
}
