package connections

import (
	"net/netip"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

// A Guard is the part of the kernel guard that drains. It cannot make an address answer ARP or another machine's SYN.
type Guard interface {
	Kind() guard.Kind
	CanDrain() error
	Remember(client, local netip.AddrPort, period uint64) error
	Drain(netip.Addr, guard.Draining) error
}

// A Kernel has the Service's effects on this machine. Package tcpconn describes most of them.
type Kernel interface {
	Guard
	// Links returns the interfaces without the addresses that raftvip has added.
	Links() []vip.Link
	Sockets() ([]tcpconn.Conn, error)
	// Translated also returns the processor time that it took.
	Translated([]netip.Addr) ([]tcpconn.Conn, time.Duration, error)
	Abort([]tcpconn.Conn) (missed []tcpconn.Conn, _ error)
	Tickle(flows []tcpconn.Flow, round int) error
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

func (l linux) Links() []vip.Link                                { return l.links() }
func (linux) Sockets() ([]tcpconn.Conn, error)                   { return tcpconn.Sockets() }
func (linux) Abort(conns []tcpconn.Conn) ([]tcpconn.Conn, error) { return tcpconn.Abort(conns) }
func (linux) Tickle(flows []tcpconn.Flow, round int) error       { return tcpconn.Tickle(flows, round) }

func (linux) Translated(to []netip.Addr) ([]tcpconn.Conn, time.Duration, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before) // this clock always exists
	conns, err := tcpconn.Translated(to)
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	return conns, time.Duration(after.Nano() - before.Nano()), err
}

func (linux) OpenProber(link int, p tcpconn.Probe) (Prober, error) {
	return tcpconn.OpenProber(link, p)
}
