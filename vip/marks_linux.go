package vip

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// recentMarks stands in for IFA_PROTO on a kernel without it: it remembers what this process has
// put there, so that its addresses are not taken for the machine's own. A mark ends with the
// address's lifetime and not with its deletion, as events about it may be read later.
type recentMarks struct {
	mu    sync.Mutex
	until map[place]time.Duration // boot time
	swept time.Duration
}

// ownMarks is shared by all Hosts of the process, as the kernel's marks would be.
var ownMarks = recentMarks{until: map[place]time.Duration{}}

// markSlack covers how late the kernel removes an address whose lifetime is over.
const markSlack = 5 * time.Second

// note is called before the changes are made: their events may be read before the kernel answers.
func (m *recentMarks) note(changes []Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := boottime.Now()
	if now-m.swept > markSlack {
		maps.DeleteFunc(m.until, func(_ place, until time.Duration) bool { return until < now })
		m.swept = now
	}
	for _, c := range changes {
		if c.Kind != DeleteAddress && c.Address.Protocol == AddrProtocol {
			m.until[place{link: c.Link, prefix: c.Address.Prefix}] = now + c.Address.Lifetime + markSlack
		}
	}
}

// retract forgets the addresses that turned out to be there already.
func (m *recentMarks) retract(changes []Change, errs []error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, err := range errs {
		if errors.Is(err, ErrExists) {
			delete(m.until, place{link: changes[i].Link, prefix: changes[i].Address.Prefix})
		}
	}
}

func (m *recentMarks) has(p place) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	until, ok := m.until[p]
	return ok && boottime.Now() < until
}
