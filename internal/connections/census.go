package connections

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

// A listing has the connections to the virtual addresses, by address. It is shared and never changed.
type listing struct {
	conns map[netip.Addr][]tcpconn.Conn
	// began is when the oldest part was read.
	began, took time.Duration
}

// pause returns the time until the next listing, so that listing takes at most a tenth of a processor.
func (l listing) pause(least time.Duration) time.Duration { return max(least, 10*l.took) }

// The kernel walks the whole conntrack table to find an address's entries. A lazy listing repeats that only
// after walkShare times as long, not counting entryCost for each entry that it found. The walk of a small
// table takes less than shortWalk, and is always repeated.
const (
	shortWalk    = 10 * time.Millisecond
	walkShare    = 200
	entryCost    = 5 * time.Microsecond
	maxWalkPause = time.Minute
)

// A census shares listings between groups, because each walks all connections of the machine.
type census struct {
	kernel    Kernel
	now       func() time.Duration
	addresses func(group string) []Address

	mu   sync.Mutex
	last listing
	walk walk
}

// A walk is the last reading of conntrack.
type walk struct {
	conns      []tcpconn.Conn
	began, due time.Duration
	err        error
}

// list returns a listing that began at since or later. In a lazy one, the translated connections may be
// older. If only conntrack fails, it returns both the sockets and the error.
func (c *census) list(since time.Duration, lazy bool) (listing, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.conns != nil && c.last.began >= since {
		return c.last, c.walk.err
	}
	began, virtual := c.now(), make(map[netip.Addr]bool)
	for _, a := range c.addresses("") {
		virtual[a.Addr()] = true
	}
	if !lazy || began >= c.walk.due {
		conns, cost, err := c.kernel.Translated(slices.Collect(maps.Keys(virtual)))
		unrelated := cost - time.Duration(len(conns))*entryCost
		c.walk = walk{conns, began, began, err}
		if unrelated > shortWalk {
			c.walk.due += min(walkShare*unrelated, maxWalkPause)
		}
	}
	sockets, err := c.kernel.Sockets()
	if err != nil {
		return listing{}, err
	}
	c.last = listing{conns: merge(sockets, c.walk.conns, virtual, interfaces(c.kernel.Links()).own()), began: c.walk.began}
	c.last.took = c.now() - began
	return c.last, c.walk.err
}

// merge returns the connections to the virtual addresses. A translated connection that ends on this
// machine counts once, and only while it has its socket.
func merge(sockets, translated []tcpconn.Conn, virtual, own map[netip.Addr]bool) map[netip.Addr][]tcpconn.Conn {
	all, byBackend := make(map[netip.Addr][]tcpconn.Conn), make(map[tcpconn.Flow]tcpconn.Conn, len(translated))
	for _, c := range translated {
		backend, _ := c.Backend()
		byBackend[backend] = c
	}
	for _, socket := range sockets {
		if c, ok := byBackend[socket.Flow]; ok {
			delete(byBackend, socket.Flow)
			socket = c.ServedBy(socket)
		}
		if ip := socket.Local.Addr(); virtual[ip] {
			all[ip] = append(all[ip], socket)
		}
	}
	for _, c := range translated {
		backend, _ := c.Backend()
		if _, left := byBackend[backend]; left && !own[backend.Local.Addr()] && !virtual[backend.Local.Addr()] {
			all[c.Local.Addr()] = append(all[c.Local.Addr()], c)
		}
	}
	return all
}

// forget frees the last listing.
func (c *census) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.walk = listing{}, walk{}
}
