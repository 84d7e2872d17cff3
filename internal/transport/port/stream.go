package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// A Conn is a connection that its Port tracks until it is closed.
type Conn struct {
	net.Conn
	port *Port
	// Peer is the node ID in the peer's certificate, and Run its process incarnation.
	Peer, Run string
	// asked is the address that the caller gave, and at the address that was dialled. Both are ""
	// on an inbound connection.
	asked, at string
	// fromBook is set if the address book chose at. Other connections only look for members.
	fromBook bool
	// opened is when the handshake completed, by the wall clock.
	opened time.Time
	// inner marks a stream within another Conn, which already counts its bytes.
	inner bool
	// beats marks a connection for coalesced heartbeats.
	beats bool
	// slot is held by a node API connection, and by a join until its request is authenticated.
	slot *slot
	// keysExported is set by Datagrams. A second path would repeat the nonces of the first.
	keysExported atomic.Bool
	calls        callState
}

// Abort closes the connection without notifying the peer, which may be gone.
func (c *Conn) Abort() {
	if t, ok := c.Conn.(*tls.Conn); ok {
		t.NetConn().Close() // TLS close_notify would block on a full buffer
	}
	c.Close()
}

// Read implements net.Conn. On a shared port it applies the cluster's rate limit.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.wait(n + throttleRead)
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.port.mu.Lock()
	delete(c.port.conns, c)
	c.port.mu.Unlock()
	c.slot.leave()
	return c.Conn.Close()
}

// A connQueue is a net.Listener whose connections come from put.
type connQueue struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (q *connQueue) put(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.done:
		conn.Close()
	}
}

// Accept implements net.Listener.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (q *connQueue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

// Addr implements net.Listener.
func (q *connQueue) Addr() net.Addr { return q.addr }

// A ConnLimit keeps at most Max connections per member. A further one closes the oldest, which the
// member has presumably abandoned.
type ConnLimit struct {
	Max int

	mu   sync.Mutex
	open map[string][]*Conn // by node ID, oldest first
}

// Add counts a connection until leave is called.
func (n *ConnLimit) Add(conn *Conn) (leave func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.open == nil {
		n.open = make(map[string][]*Conn)
	}
	n.open[conn.Peer] = append(n.open[conn.Peer], conn)
	if all := n.open[conn.Peer]; len(all) > n.Max {
		all[0].Abort()
	}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.open[conn.Peer] = slices.DeleteFunc(n.open[conn.Peer], func(c *Conn) bool { return c == conn })
		if len(n.open[conn.Peer]) == 0 {
			delete(n.open, conn.Peer)
		}
	}
}

// A StreamLayer carries one Raft group over the port. It accepts the group's inbound connections
// and dials its outbound ones.
type StreamLayer struct {
	port  *Port
	group string
	queue *connQueue
}

// Accept implements net.Listener.
func (s *StreamLayer) Accept() (net.Conn, error) { return s.queue.Accept() }

// Close implements net.Listener.
func (s *StreamLayer) Close() error {
	s.port.mu.Lock()
	delete(s.port.groups, s.group)
	s.port.mu.Unlock()
	return s.queue.Close()
}

// Addr implements net.Listener.
func (s *StreamLayer) Addr() net.Addr { return s.queue.Addr() }

// Dial opens a connection for the group's messages to a node.
func (s *StreamLayer) Dial(ctx context.Context, nodeID, address string) (net.Conn, error) {
	conn, err := s.port.stream(ctx, nodeID, address, s.group != state.DefaultGroup)
	if err != nil {
		return nil, err
	}
	if err := WriteGroup(conn, s.group); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// WriteGroup writes the header that names the group of a new Raft connection.
func WriteGroup(w io.Writer, name string) error {
	if name == "" || len(name) > state.MaxGroupName {
		return fmt.Errorf("group name %q: must be 1 to %d bytes", name, state.MaxGroupName)
	}
	_, err := w.Write(append([]byte{byte(len(name))}, name...))
	return err
}

func readGroup(r io.Reader) (string, error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", err
	}
	if n[0] == 0 {
		return "", errors.New("empty group name")
	}
	name := make([]byte, n[0])
	if _, err := io.ReadFull(r, name); err != nil {
		return "", err
	}
	return string(name), nil
}

// callState lets a dialled node API connection be replaced without failing the call that it carries.
// Most calls change something, so the caller cannot simply repeat one whose reply was lost.
type callState struct {
	mu sync.Mutex
	// running can briefly be 2: net/http reuses a connection before the previous call has returned.
	running int
	// unused is set until the first call. net/http repeats a call that finds its connection closed,
	// but not if it has just dialled that connection.
	unused  bool
	retired bool
}

// changeCalls applies a change, and closes the connection if it is then retired and idle.
func (c *Conn) changeCalls(change func(*callState)) {
	s := &c.calls
	s.mu.Lock()
	defer s.mu.Unlock()
	if change(s); s.retired && s.running == 0 && !s.unused {
		c.Abort()
	}
}

// retire closes the connection as soon as no call needs it.
func (c *Conn) retire() { c.changeCalls(func(s *callState) { s.retired = true }) }

// trackCall returns the context for one HTTP request, and a function to call after its reply.
func trackCall(ctx context.Context) (context.Context, func()) {
	var used *Conn
	done := func() {
		if used != nil {
			used.changeCalls(func(s *callState) { s.running-- })
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		done() // net/http may be repeating the call
		if used, _ = got.Conn.(*Conn); used != nil {
			used.changeCalls(func(s *callState) { s.running, s.unused = s.running+1, false })
		}
	}}), done
}
