package guard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNotSilenced means that the mechanism cannot silence a socket when the lease expires.
var ErrNotSilenced = errors.New("the kernel would not silence a listening socket at the end of the lease")

// retransmitLimit limits how long the kernel retransmits data that was sent before the deadline and
// lost. A SYN-ACK is retransmitted once, after a second.
const retransmitLimit = 2 * time.Second

// Listen opens a TCP socket that answers only until a group's deadline. After the deadline the
// kernel is silent on the socket and on its accepted connections, whatever this process does. When
// the process exits, the port is closed and refuses connections. 0.0.0.0 means every IPv4 address,
// and [::] every IPv4 and IPv6 address.
//
// Close the connections before the listener, because NFT silences them only while the listener is
// open. Guard.Close and CloseListeners also close the listener.
//
// With Off, the socket is opened but never silenced. With Lifetime, Listen fails with
// ErrNotSilenced. Other errors, such as syscall.EADDRINUSE, come from the kernel.
func (g *Guard) Listen(group uint32, at netip.AddrPort) (net.Listener, error) {
	if group >= MaxGroups {
		return nil, fmt.Errorf("guard: listen: group %d is out of range 0 to %d", group, MaxGroups-1)
	}
	g.listening.Lock()
	defer g.listening.Unlock()
	if g.isClosed() {
		return nil, errClosed
	}
	attach, uncover, err := g.backend.cover(group, at)
	if err != nil {
		return nil, fmt.Errorf("guard: listen at %s: %w", at, err)
	}
	l := &listener{guard: g, group: group, uncover: uncover}
	if l.Listener, err = g.listen(at, attach); err != nil {
		return nil, errors.Join(fmt.Errorf("guard: %w", err), uncover())
	}
	if g.listeners == nil {
		g.listeners = map[*listener]struct{}{}
	}
	g.listeners[l] = struct{}{}
	return l, nil
}

// TryListen returns the error that Listen would return. It binds a socket but does not listen, so
// no client is answered.
func (g *Guard) TryListen(group uint32, at netip.AddrPort) error {
	g.listening.Lock()
	defer g.listening.Unlock()
	if g.isClosed() {
		return errClosed
	}
	attach, uncover, err := g.backend.cover(group, at)
	if err == nil {
		err = errors.Join(g.ns.do(func() error { return bind(at, attach) }), uncover())
	}
	if err != nil {
		return fmt.Errorf("guard: listen at %s: %w", at, err)
	}
	return nil
}

// bind binds a socket and closes it again. It fails if another socket listens at the address.
func bind(at netip.AddrPort, attach func(fd int) error) error {
	ip, family := at.Addr(), unix.AF_INET6
	var sa unix.Sockaddr
	if ip.Is4() {
		family, sa = unix.AF_INET, &unix.SockaddrInet4{Port: int(at.Port()), Addr: ip.As4()}
	} else {
		link := linkOf(ip)
		if i, err := net.InterfaceByName(ip.Zone()); err == nil {
			link = uint32(i.Index)
		}
		sa = &unix.SockaddrInet6{Port: int(at.Port()), Addr: ip.As16(), ZoneId: link}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	defer unix.Close(fd)
	if err := errors.Join(attach(fd), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)); err != nil {
		return err
	}
	if err := unix.Bind(fd, sa); err != nil {
		return fmt.Errorf("bind: %w", err)
	}
	return nil
}

func (g *Guard) listen(at netip.AddrPort, attach func(fd int) error) (l net.Listener, err error) {
	c := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) error {
		var setErr error
		err := raw.Control(func(fd uintptr) {
			setErr = errors.Join(
				attach(int(fd)),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_SYNCNT, 1),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(retransmitLimit.Milliseconds())),
			)
		})
		return errors.Join(err, setErr)
	}}
	// Go enables Multipath TCP by default, but no program can be attached to such a socket.
	c.SetMultipathTCP(false)
	network := "tcp"
	if at.Addr().Is4() {
		network = "tcp4"
	}
	err = g.ns.do(func() error {
		l, err = c.Listen(context.Background(), network, at.String())
		return err
	})
	return l, err
}

// CloseListeners closes a group's listeners. Call it before the group's number is reused.
func (g *Guard) CloseListeners(group uint32) {
	g.closeListeners(func(l *listener) bool { return l.group == group })
}

func (g *Guard) closeListeners(which func(*listener) bool) {
	g.listening.Lock()
	var all []*listener
	for l := range g.listeners {
		if which(l) {
			all = append(all, l)
		}
	}
	g.listening.Unlock()
	for _, l := range all {
		if err := l.Close(); err != nil {
			g.log.Warn("cannot close a socket", "listen", l.Addr().String(), "err", err)
		}
	}
}

// A listener is a socket under a deadline.
type listener struct {
	net.Listener
	guard   *Guard
	group   uint32
	uncover func() error
	once    sync.Once
	err     error
}

// Close closes the port and stops guarding it.
func (l *listener) Close() error {
	l.once.Do(func() {
		l.err = errors.Join(l.Listener.Close(), l.uncover())
		l.guard.listening.Lock()
		defer l.guard.listening.Unlock()
		delete(l.guard.listeners, l)
	})
	return l.err
}
