package port

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Port is a node's single TCP port. Its TLS 1.3 connections carry Raft, the node API or a join,
// as selected by ALPN.
type Port struct {
	ln    net.Listener
	creds *pki.Credentials
	log   *slog.Logger
	// authorize decides whether a node may use a protocol.
	authorize func(proto, nodeID string) error
	// expect returns the node that is expected at an address, or "".
	expect func(address string) string
	// Book and Names say where members are dialled.
	Book  AddressBook
	Names Names
	// DialTCP opens the TCP connections to members.
	DialTCP func(ctx context.Context, network, address string) (net.Conn, error)
	// DSCP marks the packets to members.
	DSCP int
	// isMember reports whether a member is at an address.
	isMember func(netip.Addr) bool
	// The throttles are nil unless the port is a branch of a shared port. Beats have their own, so
	// that they do not wait for a snapshot.
	throttle, beatThrottle *throttle
	done                   chan struct{} // closed when the port closes
	// dials serializes the dials of ownership groups.
	dials dialGates
	// carriers are the members' inbound connections that carry streams.
	carriers ConnLimit

	// Slots for handshakes in progress, from non-members and members, and for join connections.
	strangers, members, joins *slotPool
	handshakes                *Limiter
	// calls has the slots for node API connections. large has a semaphore for each memberSource.
	calls *slotPool
	large sync.Map
	// Meet, if not nil, is called after every handshake with the peer, its process incarnation, the
	// start time of the handshake, and the dialled address if this node dialled. An error closes
	// the connection.
	Meet func(proto, nodeID, run string, begun time.Duration, address string) error

	API   *connQueue
	Join  *connQueue
	Beats *connQueue

	Refusals Refusals
	Clocks   ClockFaults

	mu     sync.Mutex
	closed bool
	groups map[string]*StreamLayer
	// sessions are the outbound sessions, by node ID.
	sessions map[string]*session
	conns    map[net.Conn]string // open connections, with the peer's node ID
	wg       sync.WaitGroup
}

// New returns a port on ln. authorize decides whether a node may use a protocol. expect returns the
// node that is expected at an address, or "". isMember reports whether a member is at an address.
func New(ln net.Listener, creds *pki.Credentials, log *slog.Logger, authorize func(proto, nodeID string) error, expect func(string) string, isMember func(netip.Addr) bool) *Port {
	p := &Port{
		done: make(chan struct{}),
		ln:   ln, creds: creds, log: cmp.Or(log, slog.New(slog.DiscardHandler)), authorize: authorize, expect: expect, isMember: isMember,
		dials:      dialGates{now: time.Now},
		strangers:  newSlotPool(strangerHandshakes, strangerPerSource),
		members:    newSlotPool(memberHandshakes, memberPerSource),
		joins:      newSlotPool(JoinConns, joinPerSource),
		calls:      newSlotPool(callConns, callsPerSource),
		handshakes: NewLimiter(sourceRate, sourceBurst, strangerRate, strangerBurst, true),
		API:        newConnQueue(ln.Addr()),
		Join:       newConnQueue(ln.Addr()),
		Beats:      newConnQueue(ln.Addr()),
		groups:     make(map[string]*StreamLayer),
		sessions:   make(map[string]*session),
		carriers:   ConnLimit{Max: maxSessions},
		conns:      make(map[net.Conn]string),
	}
	p.DialTCP = p.dialWithPriority
	if _, shared := ln.(*ClusterListener); shared {
		p.throttle, p.beatThrottle = newThrottle(), newThrottle()
	}
	return p
}

// Run accepts connections until ctx ends. It then closes all connections and waits for them.
func (p *Port) Run(ctx context.Context) error {
	p.prioritizeListener()
	config := p.creds.Server(p.authorize)
	stop := context.AfterFunc(ctx, func() { p.ln.Close() })
	defer stop()
	failure := acceptAll(ctx, p.ln, p.log, &p.Refusals, func(conn net.Conn) {
		at := p.admit(conn, time.Now())
		if at == nil {
			conn.Close()
			return
		}
		p.wg.Go(func() { p.serve(ctx, conn, config, at) })
	})
	p.close()
	p.wg.Wait()
	return failure
}

// acceptAll passes each connection to take, which must not block, until ctx ends or the listener is
// closed.
func acceptAll(ctx context.Context, ln net.Listener, log *slog.Logger, refusals *Refusals, take func(net.Conn)) error {
	for {
		conn, err := ln.Accept()
		if err == nil {
			take(conn)
			continue
		}
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return nil
		}
		var temporary interface{ Temporary() bool }
		if !errors.As(err, &temporary) || !temporary.Temporary() { //nolint:staticcheck // EMFILE and the like pass
			return fmt.Errorf("accept connections on %s: %w", ln.Addr(), err)
		}
		if refusals.News("accept "+err.Error(), time.Now()) {
			log.Warn("cannot accept connections at the moment", "error", err)
		}
		_ = wait.Sleep(ctx, 100*time.Millisecond) // the next Accept notices the end
	}
}

// admit gives a new connection a slot for its handshake. It returns nil if a rate limit is
// exceeded.
func (p *Port) admit(conn net.Conn, now time.Time) *slot {
	ip := addrOf(conn.RemoteAddr())
	evict := func() { conn.Close() }
	if p.isMember(ip) {
		return p.members.take(memberSource(conn), evict)
	}
	source := sourceOf(ip)
	if !p.handshakes.Allows(source, now) {
		if p.Refusals.News("too many handshakes "+source.String(), now) {
			p.log.Warn("refused a connection", "peer", conn.RemoteAddr().String(), "reason", "too many connections, from this peer or in total")
		}
		return nil
	}
	p.handshakes.Spend(source, now)
	return p.strangers.take(source, evict)
}

// Connections returns the number of open connections.
func (p *Port) Connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

// JoinsOpen returns the number of join connections that hold an admission slot.
func (p *Port) JoinsOpen() int {
	p.joins.mu.Lock()
	defer p.joins.mu.Unlock()
	return p.joins.count
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}

const (
	// refusalQuiet is how long a repeated refusal is not logged. A removed node keeps trying
	// several times a second.
	refusalQuiet = time.Minute
	// maxRefusals limits the refusals that are remembered.
	maxRefusals = 256
)

// Refusals limits the logging of repeated refusals.
type Refusals struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// News reports whether a refusal should be logged.
func (r *Refusals) News(what string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.last[what]; ok && now.Sub(at) < refusalQuiet {
		return false
	}
	if len(r.last) >= maxRefusals {
		maps.DeleteFunc(r.last, func(_ string, at time.Time) bool { return now.Sub(at) >= refusalQuiet })
		if len(r.last) >= maxRefusals {
			return false
		}
	}
	if r.last == nil {
		r.last = make(map[string]time.Time)
	}
	r.last[what] = now
	return true
}

// failedHandshake is News for a connection that ended before it authenticated. Port scans and
// health checks close or reset their connections at once, and are not logged.
func (r *Refusals) failedHandshake(peer net.Addr, err error, now time.Time) bool {
	for _, hungUp := range []error{io.EOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, hungUp) {
			return false
		}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // drop the peer's port, which differs each time
	}
	return r.News(hostOf(peer)+" "+err.Error(), now)
}

func (p *Port) close() {
	close(p.done)
	p.mu.Lock()
	p.closed = true
	conns := p.conns
	p.conns = make(map[net.Conn]string)
	groups := p.groups
	p.groups = make(map[string]*StreamLayer)
	p.mu.Unlock()
	p.ln.Close()
	for conn := range conns {
		conn.Close()
	}
	for _, g := range groups {
		g.queue.Close()
	}
	p.API.Close()
	p.Join.Close()
	p.Beats.Close()
}

// serve performs the handshake while it holds the slot at, then hands the connection to its
// protocol.
func (p *Port) serve(ctx context.Context, raw net.Conn, config *tls.Config, at *slot) {
	p.prioritize(raw, p.isMember(addrOf(raw.RemoteAddr())))
	delayKeepAlive(raw)
	direct := directly(raw)
	conn := tls.Server(direct, config)
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	begun, revision := boottime.Now(), p.creds.Revision()
	err := conn.HandshakeContext(ctx)
	at.leave()
	if err != nil {
		conn.Close()
		if p.Refusals.failedHandshake(conn.RemoteAddr(), err, time.Now()) {
			if pki.Refused(err) {
				err = fmt.Errorf("%w: the peer expects the node that had this address before, has a wrong clock, or trusts a different secret or CA", err)
			}
			p.log.Warn("refused a connection", "peer", conn.RemoteAddr().String(), "reason", err)
		}
		return
	}
	state := conn.ConnectionState()
	p.prioritize(raw, state.NegotiatedProtocol != pki.ProtoJoin)
	var held *slot
	switch evict := func() { raw.Close() }; state.NegotiatedProtocol {
	case pki.ProtoBeat:
		failBlockedWrites(direct) // before track lets other goroutines close it
	case pki.ProtoAPI:
		held = p.calls.take(memberSource(raw), evict)
	case pki.ProtoJoin:
		held = p.joins.take(sourceOf(addrOf(raw.RemoteAddr())), evict)
	}
	tracked := p.track(&Conn{Conn: conn, Peer: pki.PeerID(state), Run: pki.PeerRun(state), beats: state.NegotiatedProtocol == pki.ProtoBeat, slot: held})
	if tracked == nil {
		held.leave()
		conn.Close()
		return
	}
	if p.creds.Revision() != revision && p.untrusted(tracked) {
		tracked.Close() // a slow handshake must not outlast CutOffUntrusted
		return
	}
	// Meet runs after track, or a cut-off that it triggers would miss this connection.
	if state.NegotiatedProtocol != pki.ProtoJoin && p.Meet != nil {
		if err := p.Meet(state.NegotiatedProtocol, tracked.Peer, tracked.Run, begun, ""); err != nil {
			tracked.Close()
			if p.Refusals.News(tracked.Peer+err.Error(), time.Now()) {
				p.log.Warn("refused a connection", "member", tracked.Peer, "peer", conn.RemoteAddr().String(), "reason", err)
			}
			return
		}
	}
	if state.NegotiatedProtocol != pki.ProtoJoin {
		p.dials.gate(tracked.Peer).called.Store(true)
	}
	switch state.NegotiatedProtocol {
	case pki.ProtoBeat:
		p.Beats.put(tracked)
	case pki.ProtoAPI:
		p.API.put(tracked)
	case pki.ProtoJoin:
		tracked.Peer = ""
		p.Join.put(tracked)
	case pki.ProtoGroups:
		p.carry(tracked)
	}
}

// track registers an authenticated connection, so that it can be cut off. It returns nil if the
// port is closed or has too many connections.
func (p *Port) track(c *Conn) *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.throttle != nil && len(p.conns) >= branchConns {
		return nil
	}
	c.port, c.opened = p, time.Now()
	p.conns[c] = c.Peer
	return c
}

// IsPeer reports whether an open, authenticated connection has its peer at ip. This finds members
// that are known by a host name or are behind NAT.
func (p *Port) IsPeer(ip netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn, peer := range p.conns {
		if peer != "" && addrOf(conn.RemoteAddr()) == ip {
			return true
		}
	}
	return false
}

// CutOff closes every connection with a node, in both directions.
func (p *Port) CutOff(nodeID string) { p.cutOff(nodeID, func(net.Conn) bool { return true }) }

// CutOffRuns closes the connections to the incarnations of a node for which cutoff returns true.
func (p *Port) CutOffRuns(nodeID string, cutoff func(run string) bool) {
	p.cutOff(nodeID, func(conn net.Conn) bool {
		t, ok := conn.(*Conn)
		return ok && cutoff(t.Run)
	})
}

func (p *Port) cutOff(nodeID string, match func(net.Conn) bool) {
	p.mu.Lock()
	var cut []net.Conn
	for conn, peer := range p.conns {
		if peer == nodeID && match(conn) {
			cut = append(cut, conn)
		}
	}
	p.mu.Unlock()
	for _, conn := range cut {
		conn.Close()
	}
}

// CutOffDialled closes the connections that this node has opened to a node. A connection that a
// Client needs for a call is closed after that call.
func (p *Port) CutOffDialled(nodeID string) {
	for _, c := range p.established() {
		if c.at != "" && c.Peer == nodeID {
			c.retire()
		}
	}
}

// CutOffUntrusted closes the connections whose certificates are no longer accepted.
func (p *Port) CutOffUntrusted() { p.cut(p.untrusted) }

func (p *Port) untrusted(c *Conn) bool {
	conn, ok := c.Conn.(*tls.Conn)
	if !ok {
		return false
	}
	state := conn.ConnectionState()
	return state.NegotiatedProtocol != pki.ProtoJoin && !p.creds.Accepts(state, c.opened)
}

// Moved closes the connections that were dialled to a node at other addresses than the given one.
func (p *Port) Moved(nodeID, address string) {
	p.cut(func(c *Conn) bool { return c.Peer == nodeID && c.at != "" && c.at != address })
}

// Remotes returns the IP:PORT addresses of the nodes that this node has open connections to and
// dialled itself.
func (p *Port) Remotes(self string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []string
	for conn, peer := range p.conns {
		if t, ok := conn.(*Conn); ok && t.at != "" && peer != self && !slices.Contains(out, conn.RemoteAddr().String()) {
			out = append(out, conn.RemoteAddr().String())
		}
	}
	slices.Sort(out)
	return out
}

// Misplaced closes the connections that were opened for an address at which a different member is
// now expected. Calls to that member would otherwise use them.
func (p *Port) Misplaced() {
	p.cut(func(c *Conn) bool {
		if c.asked == "" {
			return false
		}
		expected := p.expect(c.asked)
		return expected != "" && expected != c.Peer
	})
}

// LeftAddresses closes the connections from local addresses that this machine no longer has. They
// would only time out.
func (p *Port) LeftAddresses(has func(netip.Addr) bool) {
	p.cut(func(c *Conn) bool {
		ip := addrOf(c.LocalAddr())
		return ip.IsValid() && !ip.IsLoopback() && !has(ip)
	})
}

func (p *Port) cut(which func(c *Conn) bool) {
	for _, c := range p.established() {
		if which(c) {
			c.Abort()
		}
	}
}

// established returns the connections that have completed their handshake.
func (p *Port) established() (all []*Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.conns {
		if t, ok := conn.(*Conn); ok {
			all = append(all, t)
		}
	}
	return all
}

// Layer returns the stream layer of a group and starts to accept connections for it.
func (p *Port) Layer(group string) *StreamLayer {
	s := &StreamLayer{port: p, group: group, queue: newConnQueue(p.ln.Addr())}
	p.mu.Lock()
	p.groups[group] = s
	p.mu.Unlock()
	return s
}
