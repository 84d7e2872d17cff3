//go:build sim

package main

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// A network carries connections as TCP does: what a cut holds up arrives when it is healed.
// Nothing in the simulation has a lock, as no goroutine is preempted.
type network struct {
	r         *rand.Rand
	listeners map[string]*listener
	conns     []*conn
	// connected is called for each new connection.
	connected func()
	// cuts counts the faults that hold up a direction; delays are what they add to its latency.
	cuts   map[direction]int
	delays map[direction]time.Duration
	// streamCuts counts those of the cuts that let datagrams pass.
	streamCuts map[direction]int
	// weather has the directions with a fault of their datagrams. delivered counts all that arrived.
	weather   map[direction]weather
	delivered int
}

type direction struct{ from, to netip.Addr }

func (d direction) reverse() direction { return direction{d.to, d.from} }

func newNetwork(r *rand.Rand) *network {
	return &network{
		r: r, listeners: map[string]*listener{}, cuts: map[direction]int{}, delays: map[direction]time.Duration{},
		streamCuts: map[direction]int{}, weather: map[direction]weather{},
	}
}

func (n *network) latency(d direction) time.Duration {
	return n.delays[d] + 100*time.Microsecond + time.Duration(n.r.IntN(400_000))
}

func (n *network) cut(all ...direction) (heal func()) {
	for _, d := range all {
		n.cuts[d]++
	}
	return func() {
		for _, d := range all {
			n.cuts[d]--
		}
		for _, c := range n.conns {
			c.wake()
		}
	}
}

// reset closes all connections of a machine.
func (n *network) reset(ip netip.Addr) {
	for _, c := range slices.Clone(n.conns) {
		if c.out.from == ip {
			c.Close()
		}
	}
}

// A listener is all that a process has of the network: when it is closed, it cannot dial either.
type listener struct {
	net     *network
	at      netip.AddrPort
	backlog chan net.Conn
	closed  bool
}

func (n *network) listen(at netip.AddrPort) *listener {
	l := &listener{net: n, at: at, backlog: make(chan net.Conn, 1024)}
	n.listeners[at.String()] = l
	return l
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	if !l.closed {
		l.closed = true
		close(l.backlog)
	}
	return nil
}

// synRetry is after how long Linux repeats the first packet of a connection.
const synRetry = time.Second

func (l *listener) dial(ctx context.Context, _, address string) (net.Conn, error) {
	n, d := l.net, direction{l.at.Addr(), netip.MustParseAddrPort(address).Addr()}
	for wait := n.latency(d) + n.latency(d.reverse()); ; wait = synRetry {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
		}
		if n.cuts[d]+n.cuts[d.reverse()] == 0 {
			break
		}
	}
	to := n.listeners[address]
	if l.closed || to == nil || to.closed {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	n.connected()
	here, there := n.newConn(d), n.newConn(d.reverse())
	here.peer, there.peer = there, here
	to.backlog <- there
	return here, nil
}

// A conn is one end of a connection. It has one reader at a time, and writes never wait.
type conn struct {
	net      *network
	out      direction
	peer     *conn
	incoming []segment
	deadline time.Time
	closed   bool
	look     *time.Timer // when the reader looks again

	datagrams *datagramSocket
}

// A segment without data is the end of the connection.
type segment struct {
	data []byte
	due  time.Time
}

func (n *network) newConn(out direction) *conn {
	c := &conn{net: n, out: out, look: time.NewTimer(time.Hour)}
	n.conns = append(n.conns, c)
	return c
}

func (c *conn) wake() { c.look.Reset(0) }

func (c *conn) Read(b []byte) (int, error) {
	for {
		wait := time.Hour
		if !c.deadline.IsZero() {
			wait = time.Until(c.deadline)
		}
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case wait <= 0:
			return 0, os.ErrDeadlineExceeded
		case len(c.incoming) == 0 || c.net.cuts[c.peer.out] > 0:
		case time.Now().Before(c.incoming[0].due):
			wait = min(wait, time.Until(c.incoming[0].due))
		case c.incoming[0].data == nil:
			return 0, io.EOF
		default:
			first := &c.incoming[0]
			n := copy(b, first.data)
			if first.data = first.data[n:]; len(first.data) == 0 {
				c.incoming = c.incoming[1:]
			}
			return n, nil
		}
		c.look.Reset(wait)
		<-c.look.C
	}
}

func (c *conn) send(data []byte) {
	c.peer.incoming = append(c.peer.incoming, segment{data, time.Now().Add(c.net.latency(c.out))})
	c.peer.wake()
}

func (c *conn) Write(b []byte) (int, error) {
	if c.closed {
		return 0, net.ErrClosed
	}
	c.send(append([]byte{}, b...))
	return len(b), nil
}

func (c *conn) Close() error {
	if !c.closed {
		c.closed = true
		c.net.conns = slices.DeleteFunc(c.net.conns, func(o *conn) bool { return o == c })
		c.send(nil)
		c.wake()
	}
	return nil
}

func (c *conn) LocalAddr() net.Addr               { return &net.TCPAddr{IP: c.out.from.AsSlice(), Port: port} }
func (c *conn) RemoteAddr() net.Addr              { return c.peer.LocalAddr() }
func (c *conn) SetDeadline(t time.Time) error     { return c.SetReadDeadline(t) }
func (c *conn) SetReadDeadline(t time.Time) error { c.deadline = t; c.wake(); return nil }
func (c *conn) SetWriteDeadline(time.Time) error  { return nil }
