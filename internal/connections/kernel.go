package connections

import (
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

// A Guard is the part of the kernel guard that drains. It cannot make an address answer ARP or a SYN.
type Guard interface {
	CanDrain() error
	Drain(netip.Addr, guard.Draining) error
}

// A Kernel has the Service's effects on this machine. Package tcpconn describes most of them.
type Kernel interface {
	Guard
	// Links returns the interfaces without the addresses that raftvip has added.
	Links() []vip.Link
	Sockets() ([]tcpconn.Conn, error)
	Translated() ([]tcpconn.Conn, error)
	Abort([]tcpconn.Conn) error
	Tickle(flows []tcpconn.Flow, seq uint32) error
	OpenProber(link int, p tcpconn.Probe) (Prober, error)
}

// A Prober is a *tcpconn.Prober.
type Prober interface {
	Send(deadline time.Time) error
	Await(from [6]byte, deadline time.Time) error
	Close() error
}

// Linux returns the real Kernel.
func Linux(g Guard, links func() []vip.Link) Kernel { return linux{g, links} }

type linux struct {
	Guard
	links func() []vip.Link
}

func (l linux) Links() []vip.Link                           { return l.links() }
func (linux) Sockets() ([]tcpconn.Conn, error)              { return tcpconn.Sockets() }
func (linux) Translated() ([]tcpconn.Conn, error)           { return tcpconn.Translated() }
func (linux) Abort(conns []tcpconn.Conn) error              { return tcpconn.Abort(conns) }
func (linux) Tickle(flows []tcpconn.Flow, seq uint32) error { return tcpconn.Tickle(flows, seq) }

func (linux) OpenProber(link int, p tcpconn.Probe) (Prober, error) {
	return tcpconn.OpenProber(link, p)
}

// A listing has the machine's connections by local address. It is shared and never changed.
type listing struct {
	conns       map[netip.Addr][]tcpconn.Conn
	translated  bool // includes those without a socket
	began, took time.Duration
}

// pause returns the time until the next listing, so that listing takes at most a tenth of a processor.
func (l listing) pause(least time.Duration) time.Duration { return max(least, 10*l.took) }

// A census shares listings between groups, because each walks all sockets of the machine.
type census struct {
	kernel Kernel
	now    func() time.Duration

	mu   sync.Mutex
	last listing
}

// list returns a listing that began at since or later. If only conntrack fails, it returns both the
// sockets and the error.
func (c *census) list(since time.Duration, translated bool) (listing, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.conns != nil && c.last.began >= since && (c.last.translated || !translated) {
		return c.last, nil
	}
	l := listing{conns: make(map[netip.Addr][]tcpconn.Conn), began: c.now()}
	all, err := c.kernel.Sockets()
	if err != nil {
		return listing{}, err
	}
	if translated {
		var more []tcpconn.Conn
		more, err = c.kernel.Translated()
		all, l.translated = append(all, more...), err == nil
	}
	for _, conn := range all {
		l.conns[conn.Local.Addr()] = append(l.conns[conn.Local.Addr()], conn)
	}
	l.took = c.now() - l.began
	c.last = l
	return l, err
}

// forget frees the last listing.
func (c *census) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = listing{}
}
