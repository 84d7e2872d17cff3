package vip

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// recentMarks replaces IFA_PROTO on kernels that lack it. It remembers the addresses that this
// process added, so that they are not mistaken for the machine's own. A mark expires with the
// address's lifetime, not with its deletion, because events about the address may be read later.
type recentMarks struct {
	mu    sync.Mutex
	until map[linkAddr]time.Duration // boot time
	swept time.Duration
}

// ownMarks is shared by all Hosts of the process, as the kernel's marks would be.
var ownMarks = recentMarks{until: map[linkAddr]time.Duration{}}

// markSlack covers how late the kernel removes an address whose lifetime is over.
const markSlack = 5 * time.Second

// note must be called before the changes are made, because their events may be read before the
// kernel replies.
func (m *recentMarks) note(changes []Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := boottime.Now()
	if now-m.swept > markSlack {
		maps.DeleteFunc(m.until, func(_ linkAddr, until time.Duration) bool { return until < now })
		m.swept = now
	}
	for _, c := range changes {
		if c.Kind != DeleteAddress && c.Address.Protocol == AddrProtocol {
			m.until[linkAddr{link: c.Link, prefix: c.Address.Prefix}] = now + c.Address.Lifetime + markSlack
		}
	}
}

// retract forgets the addresses that turned out to be there already.
func (m *recentMarks) retract(changes []Change, errs []error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, err := range errs {
		if errors.Is(err, ErrExists) {
			delete(m.until, linkAddr{link: changes[i].Link, prefix: changes[i].Address.Prefix})
		}
	}
}

func (m *recentMarks) has(p linkAddr) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	until, ok := m.until[p]
	return ok && boottime.Now() < until
}
