package port

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// sharedHellos and sharedPerSource limit the connections to a shared port that have not named
	// their cluster yet. After a start, the members of all clusters connect at once.
	sharedHellos    = 512
	sharedPerSource = 64
	// A member may open this many connections per second. Handshakes take CPU time that the votes
	// of other clusters need.
	sharedRate, sharedBurst = 50, 200
)

// ErrNotServed means that a shared port serves only other clusters.
var ErrNotServed = errors.New("this cluster no longer has a node on this port")

// NotServed wraps err in ErrNotServed if it is a shared port's rejection of the cluster.
func NotServed(err error) error {
	if err != nil && strings.Contains(err.Error(), "unrecognized name") { // crypto/tls exports no error for this
		return fmt.Errorf("%w: %w", ErrNotServed, err)
	}
	return err
}

// A Shared is one TCP port for the nodes of several clusters in one process. A client names its
// cluster in clear text (SNI). The Port of that cluster's node then performs the handshake, and
// applies its own limits.
type Shared struct {
	ln  net.Listener
	log *slog.Logger

	strangers, members         *slotPool
	strangersRate, membersRate *Limiter
	refusals                   Refusals

	mu       sync.Mutex
	branches []*ClusterListener
	wg       sync.WaitGroup
}

// NewShared returns a shared port on ln. It accepts no connections until Run is called.
func NewShared(ln net.Listener, log *slog.Logger) *Shared {
	return &Shared{
		ln: ln, log: cmp.Or(log, slog.New(slog.DiscardHandler)),
		strangers: newSlotPool(strangerHandshakes, strangerPerSource),
		members:   newSlotPool(sharedHellos, sharedPerSource),

		strangersRate: NewLimiter(sourceRate, sourceBurst, strangerRate, strangerBurst, true),
		membersRate:   NewLimiter(sharedRate, sharedBurst, sharedRate*maxSources, sharedBurst*maxSources, true),
	}
}

// A ClusterListener is the net.Listener of one cluster on a shared port.
type ClusterListener struct {
	*connQueue
	shared   *Shared
	names    func() []string
	isMember func(netip.Addr) bool
}

// Listen returns a listener for one cluster's node. names are the cluster's TLS server names; see
// pki.Authority.ServerNames.
func (s *Shared) Listen(names []string) *ClusterListener {
	b := &ClusterListener{connQueue: newConnQueue(s.ln.Addr()), shared: s, names: func() []string { return names }, isMember: func(netip.Addr) bool { return false }}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.branches = append(s.branches, b)
	return b
}

// Know sets the function that recognizes the addresses of the cluster's members. A client that
// names no cluster is passed to the only cluster that has a member at its address.
func (b *ClusterListener) Know(isMember func(netip.Addr) bool) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	b.isMember = isMember
}

// FollowNames makes the branch get its server names from names, because they change with the
// cluster secret.
func (b *ClusterListener) FollowNames(names func() []string) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	b.names = names
}

// Close implements net.Listener.
func (b *ClusterListener) Close() error {
	b.shared.mu.Lock()
	b.shared.branches = slices.DeleteFunc(b.shared.branches, func(o *ClusterListener) bool { return o == b })
	b.shared.mu.Unlock()
	return b.connQueue.Close()
}

// Run accepts connections until ctx ends, then waits for those that are still being routed.
func (s *Shared) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { s.ln.Close() })
	defer stop()
	defer s.wg.Wait()
	return acceptAll(ctx, s.ln, s.log, &s.refusals, func(conn net.Conn) {
		at := s.admit(conn, time.Now())
		if at == nil {
			conn.Close()
			return
		}
		s.wg.Go(func() {
			defer at.leave()
			if err := s.direct(ctx, conn); err != nil {
				conn.Close()
				if peer := conn.RemoteAddr(); s.refusals.failedHandshake(peer, err, time.Now()) {
					s.log.Warn("refused a connection", "peer", peer.String(), "reason", err)
				}
			}
		})
	})
}

func (s *Shared) admit(conn net.Conn, now time.Time) *slot {
	ip := addrOf(conn.RemoteAddr())
	source, in, rate := sourceOf(ip), s.strangers, s.strangersRate
	if len(s.withMemberAt(ip)) > 0 {
		source, _ = ip.Prefix(ip.BitLen())
		in, rate = s.members, s.membersRate
	}
	if !rate.Allows(source, now) {
		if s.refusals.News("too many "+source.String(), now) {
			s.log.Warn("refused a connection", "peer", conn.RemoteAddr().String(), "reason", "too many connections from this peer")
		}
		return nil
	}
	rate.Spend(source, now)
	return in.take(source, func() { conn.Close() })
}

func (s *Shared) withMemberAt(ip netip.Addr) []*ClusterListener {
	s.mu.Lock()
	branches := slices.Clone(s.branches)
	known := make([]func(netip.Addr) bool, len(branches))
	for i, b := range branches {
		known[i] = b.isMember
	}
	s.mu.Unlock()
	var out []*ClusterListener
	for i, b := range branches {
		if known[i](ip) {
			out = append(out, b)
		}
	}
	return out
}

// direct passes a connection to the cluster that it names.
func (s *Shared) direct(ctx context.Context, raw net.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	name, conn, err := readServerName(ctx, directly(raw))
	if err != nil {
		return err
	}
	b := s.branch(name)
	if b == nil {
		raw.SetWriteDeadline(time.Now().Add(time.Second))
		raw.Write(alertUnrecognizedName) // best effort: the connection is refused either way
		return fmt.Errorf("cluster %.40q has no node here", name)
	}
	select {
	case b.conns <- conn:
		return nil
	case <-b.done:
		return net.ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("the node of that cluster does not accept connections: %w", ctx.Err())
	}
}

// branch returns the branch that a client asks for, or nil.
func (s *Shared) branch(name string) *ClusterListener {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.branches {
		if slices.Contains(b.names(), name) {
			return b
		}
	}
	return nil
}

// alertUnrecognizedName is a TLS record with that fatal alert (RFC 8446, 6).
var alertUnrecognizedName = []byte{21, 3, 3, 0, 2, 2, 112}

var errHeard = errors.New("the name was read")

// readServerName reads the TLS ClientHello, and returns a connection that replays it.
func readServerName(ctx context.Context, raw net.Conn) (name string, conn net.Conn, err error) {
	heard := &recordingConn{Conn: raw}
	first := tls.Server(heard, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = hello.ServerName
		return nil, errHeard
	}})
	if err := first.HandshakeContext(ctx); !errors.Is(err, errHeard) {
		return "", nil, err
	}
	return name, &replayConn{Conn: raw, head: heard.head}, nil
}

// A recordingConn records what is read and discards what is written.
type recordingConn struct {
	net.Conn
	head []byte
}

func (c *recordingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.head = append(c.head, b[:n]...)
	return n, err
}

func (c *recordingConn) Write(b []byte) (int, error) { return len(b), nil }

// A replayConn returns head before it reads from the connection.
type replayConn struct {
	net.Conn
	head []byte
}

func (c *replayConn) Read(b []byte) (int, error) {
	if len(c.head) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.head)
	if c.head = c.head[n:]; len(c.head) == 0 {
		c.head = nil
	}
	return n, nil
}
