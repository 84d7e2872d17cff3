package port

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Dial opens an authenticated connection to the node that is expected at an address.
func (p *Port) Dial(ctx context.Context, proto, address string) (net.Conn, error) {
	if id, ok := nodeOfHost(address); ok {
		return p.DialNode(ctx, proto, "", id)
	}
	return p.DialNode(ctx, proto, address, p.expect(address))
}

// DialNode opens a connection to the node expect, which may be found at a different address than
// the given one. If expect is "", it accepts any node at the address. It has its own timeout,
// because net/http continues a dial after its request has ended, and a dial to a frozen process
// would never end.
func (p *Port) DialNode(ctx context.Context, proto, address, expect string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	at := address
	if expect != "" {
		at = p.Book.Where(expect, address)
	}
	begun, revision := boottime.Now(), p.creds.Revision()
	conn, err := p.connect(ctx, proto, at, expect)
	if p.Clocks.note(expect, err, time.Now()) {
		p.log.Warn("cannot connect to a member until the clocks are set", "member", expect, "error", err)
	}
	if err != nil {
		if expect != "" && !errors.Is(err, context.Canceled) {
			p.Book.Missed(expect, at)
		}
		return nil, NotServed(err)
	}
	switch proto {
	case pki.ProtoBeat:
		failBlockedWrites(conn.NetConn())
	case pki.ProtoAPI:
		dropOnClose(conn.NetConn())
	}
	state := conn.ConnectionState()
	// In TLS 1.3, a server's rejection of this node's certificate appears only at the first read.
	tracked := p.track(&Conn{
		Conn: conn, Peer: pki.PeerID(state), Run: pki.PeerRun(state), asked: address, at: at, fromBook: expect != "",
		beats: proto == pki.ProtoBeat, calls: callState{unused: proto == pki.ProtoAPI},
	})
	if tracked == nil {
		conn.Close()
		return nil, net.ErrClosed
	}
	if p.creds.Revision() != revision && p.untrusted(tracked) {
		tracked.Close() // a slow handshake must not outlast CutOffUntrusted
		return nil, net.ErrClosed
	}
	p.Book.Answered(tracked.Peer, at)
	if p.Meet != nil {
		if err := p.Meet(proto, tracked.Peer, tracked.Run, begun, at); err != nil {
			tracked.Close()
			return nil, err
		}
	}
	return tracked, nil
}

// noHost is the suffix of host names that never resolve (RFC 2606, 2).
const noHost = ".invalid"

// PlaceholderAddress returns a placeholder address for a node without a known one. Raft requires a distinct
// address for every server.
func PlaceholderAddress(nodeID string) string { return net.JoinHostPort(nodeID+noHost, "1") }

var errNowhere = errors.New("no address of the node is known")

// connect connects to a node at HOST:PORT. If the host name has several addresses, each gets a
// share of the time.
func (p *Port) connect(ctx context.Context, proto, address, expect string) (*tls.Conn, error) {
	host, service, err := net.SplitHostPort(address)
	switch {
	case address == "" || strings.HasSuffix(host, noHost):
		return nil, errNowhere
	case err != nil:
		return nil, err
	}
	addrs, err := p.Names.Addresses(ctx, host)
	if err != nil {
		return nil, err
	}
	var failures []error
	for i, ip := range addrs {
		share, cancel := ctx, context.CancelFunc(func() {})
		if until, ok := ctx.Deadline(); ok {
			share, cancel = context.WithTimeout(ctx, time.Until(until)/time.Duration(len(addrs)-i))
		}
		conn, err := p.handshake(share, proto, net.JoinHostPort(ip.String(), service), expect)
		cancel()
		if err == nil {
			p.Names.Answered(host, ip)
			return conn, nil
		}
		failures = append(failures, err)
	}
	p.Names.Missed(host)
	if len(failures) == 1 {
		return nil, failures[0]
	}
	return nil, errors.Join(failures...)
}

func (p *Port) handshake(ctx context.Context, proto, address, expect string) (*tls.Conn, error) {
	raw, err := p.DialTCP(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	p.prioritize(raw, true)
	delayKeepAlive(raw)
	conn := tls.Client(directly(raw), p.creds.Client(proto, expect))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// dropOnClose makes the kernel discard unsent data when the connection is closed. Otherwise it
// would keep retransmitting, and a cancelled request would be executed when a partition heals.
func dropOnClose(conn net.Conn) {
	switch c := conn.(type) {
	case *direct:
		dropOnClose(c.Conn)
	case *net.TCPConn:
		_ = c.SetLinger(0) // fails only on a closed connection
	}
}

// keepAliveAfter is longer than a node leaves the connections unused that a takeover needs. TCP's own
// probes would otherwise be half of an idle cluster's packets beside the beats.
const keepAliveAfter = 45 * time.Second

func delayKeepAlive(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetKeepAlivePeriod(keepAliveAfter) // the default only costs packets
	}
}
