package port

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// A node has one connection to each member for the Raft requests of all groups, with one stream for
// each pending request. A handshake per group would cost more than everything else that a node
// does.

const (
	// maxGathered limits the bytes queued for one member.
	maxGathered = 1 << 20
	// maxUnnamed limits the streams of a connection that have not named their group yet.
	maxUnnamed = 32
	// maxSessions limits a member's inbound sessions: the current one, and an old one that it has
	// not closed yet.
	maxSessions = 2
	// streamClosing is how long closing a stream waits for the other side.
	streamClosing = 10 * time.Second
)

// A session is a connection that carries streams.
type session struct {
	*yamux.Session
	conn *gathered
}

// newSession starts a session with yamux.Client or yamux.Server. The caller must run keep.
func newSession(conn *Conn, begin func(io.ReadWriteCloser, *yamux.Config) (*yamux.Session, error)) (*session, error) {
	config := yamux.DefaultConfig()
	config.EnableKeepAlive = false // the requests' own timeouts detect a dead peer
	config.StreamOpenTimeout = 0
	config.StreamCloseTimeout = streamClosing
	config.LogOutput, config.Logger = nil, log.New(io.Discard, "", 0) // yamux logs only what it also returns as errors
	g := newGathered(conn)
	s, err := begin(g, config)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("start session: %w", err)
	}
	return &session{s, g}, nil
}

func (s *session) usable() bool { return !s.IsClosed() && !s.conn.stalled.Load() }

// keep writes the queued data until the session ends.
func (s *session) keep() {
	s.conn.send()
	s.Close()
}

// A gathered connection batches writes: everything queued during one write goes out in the next. An
// example is the votes of all groups whose owner has died.
type gathered struct {
	*Conn
	more chan struct{} // holds a token while data is queued
	// stalled keeps new requests off the connection; see timedOut.
	stalled atomic.Bool

	mu      sync.Mutex
	room    sync.Cond
	waiting []byte
	err     error
	heard   time.Duration // time of the last successful read
	// reading holds the streams with a blocked Read; see interrupt.
	reading map[*yamux.Stream]bool
}

func newGathered(conn *Conn) *gathered {
	g := &gathered{Conn: conn, more: make(chan struct{}, 1), reading: make(map[*yamux.Stream]bool)}
	g.room.L = &g.mu
	return g
}

// Write implements io.Writer. It returns before b is sent.
func (g *gathered) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) > 0 && len(g.waiting)+len(b) > maxGathered && g.err == nil {
		g.room.Wait()
	}
	if g.err != nil {
		return 0, g.err
	}
	g.waiting = append(g.waiting, b...)
	wait.Notify(g.more)
	return len(b), nil
}

// send writes until the connection ends.
func (g *gathered) send() {
	var last []byte
	for range g.more {
		g.mu.Lock()
		batch, err := g.waiting, g.err
		g.waiting = last[:0]
		g.room.Broadcast()
		g.mu.Unlock()
		if err != nil {
			return
		}
		if _, err := g.Conn.Write(batch); err != nil {
			g.end(err)
			return
		}
		if last = batch; cap(last) > maxGathered/16 {
			last = nil // free the large buffer of a snapshot
		}
	}
}

func (g *gathered) end(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	for s := range g.reading {
		interrupt(s)
	}
	g.room.Broadcast()
	wait.Notify(g.more)
}

// interrupt ends a blocked Read. In yamux v0.1.2, every blocked Read spins while its session is
// closing, and starves the goroutine that closes it. With many groups that lasts hundreds of
// milliseconds, just when a member has died.
func interrupt(s *yamux.Stream) { s.SetReadDeadline(time.Unix(1, 0)) }

// readStream reads from one of the connection's streams. After the connection has ended, it returns
// the buffered data and then io.EOF.
func (g *gathered) readStream(s *yamux.Stream, b []byte) (int, error) {
	g.mu.Lock()
	if g.reading[s] = true; g.err != nil {
		interrupt(s)
	}
	g.mu.Unlock()
	n, err := s.Read(b)
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.reading, s)
	if g.err != nil && errors.Is(err, yamux.ErrTimeout) {
		err = io.EOF
	}
	return n, err
}

// Read implements io.Reader.
func (g *gathered) Read(b []byte) (int, error) {
	n, err := g.Conn.Read(b)
	if n == 0 && err != nil {
		g.end(err) // before yamux notices
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if n > 0 {
		g.heard = boottime.Now()
		g.stalled.Store(false)
	}
	return n, err
}

// timedOut is called when a request that was written at asked gets no reply. If nothing was read
// since, the peer is dead or unreachable over this connection. The connection is then stalled, until
// it receives something. It is not closed, because under loss it recovers sooner than a handshake succeeds.
func (g *gathered) timedOut(asked time.Duration) {
	g.mu.Lock()
	silent, full := g.heard < asked, len(g.waiting) > 0
	if silent {
		g.stalled.Store(true)
	}
	g.mu.Unlock()
	if silent && full { // closing a stream would block
		g.Close()
	}
}

// Close implements io.Closer.
func (g *gathered) Close() error {
	g.end(net.ErrClosed)
	g.Abort()
	return nil
}

// A carried connection is a stream of a session.
type carried struct {
	*yamux.Stream
	session *session
	asked   time.Duration // time of the last write
	closed  atomic.Bool
}

// Close implements net.Conn. It interrupts a Read, which yamux would let wait until the other side
// has closed too.
func (c *carried) Close() error {
	c.closed.Store(true)
	interrupt(c.Stream)
	return c.Stream.Close()
}

// Ended reports whether the session is closed or stalled.
func (c *carried) Ended() bool { return !c.session.usable() }

// Write implements net.Conn.
func (c *carried) Write(b []byte) (int, error) {
	c.asked = boottime.Now()
	n, err := c.Stream.Write(b)
	return n, c.failure(err)
}

// Read implements net.Conn.
func (c *carried) Read(b []byte) (int, error) {
	n, err := c.session.conn.readStream(c.Stream, b)
	if err != nil && c.closed.Load() {
		return n, net.ErrClosed // also if the peer has closed its side in return
	}
	if errors.Is(err, yamux.ErrTimeout) && c.asked > 0 {
		c.session.conn.timedOut(c.asked)
	}
	return n, c.failure(err)
}

// failure wraps err in net.ErrClosed if a new connection may succeed.
func (c *carried) failure(err error) error {
	if err != nil && (errors.Is(err, yamux.ErrSessionShutdown) || errors.Is(err, yamux.ErrStreamClosed) || errors.Is(err, yamux.ErrConnectionReset)) {
		return fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	return err
}

// stream opens a connection for a group's messages to a node. Ownership groups take turns to dial,
// and back off after a failure.
func (p *Port) stream(ctx context.Context, nodeID, address string, ownership bool) (net.Conn, error) {
	s := p.sessionWith(nodeID)
	dial := func() (err error) {
		if s = p.sessionWith(nodeID); s != nil {
			return nil
		}
		s, err = p.begin(ctx, nodeID, address)
		return err
	}
	var err error
	switch {
	case s != nil:
	case ownership:
		err = p.dials.through(ctx, nodeID, dial)
	default:
		err = dial()
	}
	if err != nil {
		return nil, err
	}
	stream, err := s.OpenStream()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	return &carried{Stream: stream, session: s}, nil
}

// begin opens the session with a node, which carries the streams of all groups.
func (p *Port) begin(ctx context.Context, nodeID, address string) (*session, error) {
	conn, err := p.DialNode(ctx, pki.ProtoGroups, address, nodeID)
	if err != nil {
		return nil, err
	}
	s, err := newSession(conn.(*Conn), yamux.Client)
	if err != nil {
		return nil, err
	}
	var obsolete *session
	defer func() { // outside the lock, which closing takes
		if obsolete != nil {
			obsolete.conn.Close()
		}
	}()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		obsolete = s
		return nil, net.ErrClosed
	}
	if old := p.sessions[nodeID]; old != nil && !old.usable() {
		obsolete = old
	}
	p.sessions[nodeID] = s
	p.wg.Go(func() {
		s.keep()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.sessions[nodeID] == s {
			delete(p.sessions, nodeID)
		}
	})
	return s, nil
}

// sessionWith returns the session with a node, or nil.
func (p *Port) sessionWith(nodeID string) *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.sessions[nodeID]; s != nil && s.usable() {
		return s
	}
	return nil
}

// carry passes the streams of a member's session to their groups until the session ends.
func (p *Port) carry(conn *Conn) {
	defer p.carriers.Add(conn)()
	s, err := newSession(conn, yamux.Server)
	if err != nil {
		return
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(s.keep)
	unnamed := make(chan struct{}, maxUnnamed)
	for {
		stream, err := s.AcceptStream()
		if err != nil {
			return
		}
		unnamed <- struct{}{}
		tasks.Go(func() {
			defer func() { <-unnamed }()
			p.toGroup(&Conn{Conn: &carried{Stream: stream, session: s}, port: p, Peer: conn.Peer, Run: conn.Run, inner: true})
		})
	}
}

// toGroup passes a connection to the group that its first bytes name.
func (p *Port) toGroup(conn *Conn) {
	conn.SetReadDeadline(time.Now().Add(HandshakeTimeout))
	name, err := readGroup(conn)
	if err != nil {
		conn.Close()
		return
	}
	conn.SetReadDeadline(time.Time{})
	p.mu.Lock()
	layer := p.groups[name]
	p.mu.Unlock()
	if layer == nil {
		// The group has not started here yet, or has ended. One of the two nodes will catch up.
		p.log.Debug("refused a connection", "peer", conn.RemoteAddr().String(), "reason", "unknown group", "group", name)
		conn.Close()
		return
	}
	layer.queue.put(conn)
}
