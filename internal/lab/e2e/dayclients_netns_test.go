package e2e

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	// A client begins a short request or an exchange every shortEvery, and a long request every longEvery.
	shortEvery, longEvery = 200 * time.Millisecond, 500 * time.Millisecond
	// slowRequest is how long a slow request or an upload takes.
	slowRequest = 2 * time.Second
	// longPatience is when the client of a long request or of a session gives up.
	longPatience = 8 * time.Second
)

// A dayClient is one kind of client. It has either request or connect.
type dayClient struct {
	name  string
	every time.Duration
	// request uses a new connection. Calls overlap.
	request func() error
	// connect opens a connection that the client keeps as long as it works.
	connect func() (session, error)
	// stateful means that the end of such a connection is a loss in itself.
	stateful bool
	// on is nil unless the client is a program on a node.
	on *localPrograms
}

// A session is a connection that carries one exchange after the other.
type session struct {
	io.Closer
	exchange func() error
}

// errRefusal is an answer that is no service, but after which a client keeps its connection.
var errRefusal = errors.New("the server refuses")

func (d *day) remote() dialer {
	return dialer{from: d.lab.Client(0), to: documentedVIP, port: d.server.speaks.port()}
}

func (d *day) clients() []dayClient {
	p, remote := d.server.speaks, d.remote()
	short := func(name string, via dialer, patience time.Duration) dayClient {
		return dayClient{name: name, every: shortEvery, on: via.local, request: func() error { return p.short(via, patience) }}
	}
	stream := func(name string, via dialer) dayClient {
		return dayClient{name: name, every: shortEvery, on: via.local, stateful: true, connect: func() (session, error) { return p.stream(via) }}
	}
	// The first gives up before the kernel repeats a SYN.
	all := []dayClient{short("short requests", remote, 900*time.Millisecond), short("gives up after 2 s", remote, 2*time.Second)}
	long := []dayClient{
		{name: "keep-alive", every: shortEvery, connect: func() (session, error) { return p.keepAlive(remote) }},
		stream("websocket", remote),
		{name: "upload", every: longEvery, request: func() error { return p.upload(remote) }},
		{name: "slow request", every: longEvery, request: func() error { return p.slow(remote) }},
	}
	for _, r := range []role{theOwner, theStandby} {
		on := d.programs[d.machine(r)]
		virtual := dialer{from: on.host, local: on, to: documentedVIP, port: p.port()}
		loopback := dialer{from: on.host, local: on, to: netip.MustParseAddr("127.0.0.1"), port: p.port()}
		all = append(all, short("address from "+string(r), virtual, time.Second))
		if d.server.onOwnerOnly {
			continue
		}
		all = append(all, short("127.0.0.1 on "+string(r), loopback, time.Second))
		long = append(long, stream("websocket to 127.0.0.1 on "+string(r), loopback))
	}
	if d.server.fewWorkers {
		return all
	}
	return append(all, long...)
}

// watchClients runs clients until finish is called.
func watchClients(clients []dayClient) (finish func() []loss) {
	losses := make([]loss, len(clients))
	ctx, stop := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for i, c := range clients {
		losses[i].client = c.name
		if c.request != nil {
			all.Go(func() { c.repeatRequests(ctx, &losses[i]) })
		} else {
			all.Go(func() { c.keepSession(ctx, &losses[i]) })
		}
	}
	return func() []loss { stop(); all.Wait(); return losses }
}

func (c dayClient) repeatRequests(ctx context.Context, l *loss) {
	var mu sync.Mutex
	defer repeatUntil(c.every, func() {
		lives := c.on.begin()
		err := c.request()
		mu.Lock()
		defer mu.Unlock()
		if lives() {
			l.record(c.every, err)
		}
	})()
	<-ctx.Done()
}

func (c dayClient) keepSession(ctx context.Context, l *loss) {
	for ; ctx.Err() == nil; time.Sleep(c.every) {
		began, lives := time.Now(), c.on.begin()
		s, err := c.connect()
		connected := err == nil
		for connected && ctx.Err() == nil && lives() {
			if err = s.exchange(); err != nil && !errors.Is(err, errRefusal) {
				break
			}
			time.Sleep(c.every)
			l.record(time.Since(began), err)
			began, err = time.Now(), nil
		}
		if connected {
			_ = s.Close() // it has failed, or is no longer needed
		}
		if err != nil && lives() {
			l.record(time.Since(began)+c.every, err)
			l.cut = l.cut || connected && c.stateful
		}
	}
}

// localPrograms are the clients on a node. They are threads of the test, so they must be told when their machine does not run.
type localPrograms struct {
	host *netlab.Host
	// changes counts the ends and the starts of the machine, so it is even while the machine runs.
	changes atomic.Int64
}

// end ends the programs until start is called.
func (p *localPrograms) end() (start func()) {
	p.changes.Add(1)
	return func() { p.changes.Add(1) }
}

// begin starts a program. lives reports whether its machine has run ever since. With nil it always has.
func (p *localPrograms) begin() (lives func() bool) {
	if p == nil {
		return func() bool { return true }
	}
	then := p.changes.Load()
	return func() bool { return then%2 == 0 && p.changes.Load() == then }
}

// A dialer opens a client's connections.
type dialer struct {
	from  *netlab.Host
	local *localPrograms
	to    netip.Addr
	port  uint16
	// slowAnswer is further patience after the handshake.
	slowAnswer time.Duration
}

func (d dialer) String() string { return netip.AddrPortFrom(d.to, d.port).String() }

// dial returns a connection whose deadline is patience from now.
func (d dialer) dial(patience time.Duration) (conn net.Conn, err error) {
	if lives := d.local.begin(); !lives() { // a boot replaces the namespace
		return nil, net.ErrClosed
	}
	deadline := time.Now().Add(patience)
	err = d.from.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", d.String(), min(patience, 2*time.Second))
		return err
	})
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(deadline.Add(d.slowAnswer))
}

// lasting is dial without a deadline, for an http.Transport.
func (d dialer) lasting(context.Context, string, string) (net.Conn, error) { return d.dial(time.Hour) }
