package daemontest

import (
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// A conn is one end of a connection. It has one reader at a time, and writes never wait. The
// network's mutex guards it.
type conn struct {
	net      *Network
	out      Direction
	call     Direction // from the caller to the address that it has dialled
	peer     *conn
	incoming []segment
	deadline time.Time
	closed   bool
	changed  chan struct{} // wakes the reader
	timer    *time.Timer   // of the reader

	// The writes of one instant arrive together, even if a cut begins, because yamux holds a mutex
	// between the two parts of a frame. written and arrives are of the last write, and read is when the
	// last segment that was read was due.
	written, arrives, read time.Time

	forgotten bool // see Network.Forget
	datagrams *datagramSocket
}

// A segment without data is the end of the connection.
type segment struct {
	data []byte
	due  time.Time
}

func newConn(n *Network, out Direction) *conn {
	return &conn{net: n, out: out, changed: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
}

func (c *conn) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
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
		case len(c.incoming) == 0 || c.net.cuts[c.peer.out]+c.net.callCuts[c.call] > 0 && !c.incoming[0].due.Equal(c.read):
		case time.Now().Before(c.incoming[0].due):
			wait = min(wait, time.Until(c.incoming[0].due))
		case c.incoming[0].data == nil:
			return 0, io.EOF
		default:
			first := &c.incoming[0]
			n := copy(b, first.data)
			c.read = first.due
			if first.data = first.data[n:]; len(first.data) == 0 {
				c.incoming = c.incoming[1:]
			}
			return n, nil
		}
		c.timer.Reset(wait)
		c.net.mu.Unlock()
		select {
		case <-c.timer.C:
		case <-c.changed:
		}
		c.net.mu.Lock()
	}
}

func (c *conn) send(data []byte) {
	if now := time.Now(); !now.Equal(c.written) {
		c.written, c.arrives = now, now.Add(c.net.latency(c.out))
		for retransmit := 200 * time.Millisecond; c.net.losesSegment(c.out); retransmit *= 2 {
			c.arrives = c.arrives.Add(retransmit)
		}
	}
	if c.forgotten {
		return
	}
	c.peer.incoming = append(c.peer.incoming, segment{data, c.arrives})
	c.peer.wake()
}

func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	c.send(append([]byte{}, b...))
	return len(b), nil
}

func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.close()
	return nil
}

func (c *conn) close() {
	if !c.closed {
		c.closed = true
		c.net.conns = slices.DeleteFunc(c.net.conns, func(o *conn) bool { return o == c })
		c.send(nil)
		c.wake()
	}
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.deadline = t
	c.wake()
	return nil
}

func (c *conn) LocalAddr() net.Addr              { return &net.TCPAddr{IP: c.out.From.AsSlice(), Port: Port} }
func (c *conn) RemoteAddr() net.Addr             { return c.peer.LocalAddr() }
func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
