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
// machine counts once, and only while it has its socket. merge overwrites sockets.
func merge(sockets, translated []tcpconn.Conn, virtual, own map[netip.Addr]bool) map[netip.Addr][]tcpconn.Conn {
	byBackend := make(map[tcpconn.Flow]tcpconn.Conn, len(translated))
	for c := range tcpconn.Paced(translated) {
		backend, _ := c.Backend()
		byBackend[backend] = c
	}
	served := sockets[:0]
	for socket := range tcpconn.Paced(sockets) {
		if c, ok := byBackend[socket.Flow]; ok {
			delete(byBackend, socket.Flow)
			socket = c.ServedBy(socket)
		}
		if virtual[socket.Local.Addr()] {
			served = append(served, socket)
		}
	}
	forwarded := tcpconn.Filter(translated, func(c tcpconn.Conn) bool {
		backend, _ := c.Backend()
		_, left := byBackend[backend]
		return left && !own[backend.Local.Addr()] && !virtual[backend.Local.Addr()]
	})
	return byAddress(tcpconn.Join(served, forwarded))
}

// byAddress counts first, so that no list has to grow.
func byAddress(conns []tcpconn.Conn) map[netip.Addr][]tcpconn.Conn {
	counts := make(map[netip.Addr]int)
	for c := range tcpconn.Paced(conns) {
		counts[c.Local.Addr()]++
	}
	all := make(map[netip.Addr][]tcpconn.Conn, len(counts))
	for ip, n := range counts {
		all[ip] = make([]tcpconn.Conn, 0, n)
	}
	for c := range tcpconn.Paced(conns) {
		all[c.Local.Addr()] = append(all[c.Local.Addr()], c)
	}
	return all
}

// connsTo returns the connections of some addresses as one list.
func connsTo(addrs []netip.Addr, conns map[netip.Addr][]tcpconn.Conn) []tcpconn.Conn {
	lists := make([][]tcpconn.Conn, len(addrs))
	for i, ip := range addrs {
		lists[i] = conns[ip]
	}
	return tcpconn.Join(lists...)
}

// forget frees the last listing.
func (c *census) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.walk = listing{}, walk{}
}
