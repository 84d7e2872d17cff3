package daemontest

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// A Network carries connections as TCP does: what a cut holds up arrives when it is healed.
type Network struct {
	mu        *sync.Mutex // the world's
	random    *rand.Rand
	listeners map[netip.Addr]*listener
	conns     []*conn
	// cuts counts the faults that hold up a direction, and streamCuts those of them that let datagrams pass.
	cuts, streamCuts map[Direction]int
	// callCuts counts the faults of CutCalls.
	callCuts map[Direction]int
	// firstIPs has a machine's IP for the address of its second card.
	firstIPs map[netip.Addr]netip.Addr
	delays   map[Direction]time.Duration
	weather  map[Direction]Weather
	// fixed, unless it is 0, replaces the random latency.
	fixed time.Duration
	// usual is the weather of the other directions.
	usual   Weather
	traffic Traffic
}

// A Direction is the path of packets from one machine to another.
type Direction struct{ From, To netip.Addr }

// Reverse returns the path back.
func (d Direction) Reverse() Direction { return Direction{d.To, d.From} }

// Traffic counts the connections that were made and the datagrams that arrived.
type Traffic struct{ Connections, Datagrams int }

func newNetwork(mu *sync.Mutex, random *rand.Rand) *Network {
	return &Network{
		mu: mu, random: random, listeners: map[netip.Addr]*listener{}, cuts: map[Direction]int{}, streamCuts: map[Direction]int{},
		callCuts: map[Direction]int{}, firstIPs: map[netip.Addr]netip.Addr{},
		delays: map[Direction]time.Duration{}, weather: map[Direction]Weather{},
	}
}

// Traffic returns the counts so far.
func (n *Network) Traffic() Traffic {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.traffic
}

// latency draws the time of one packet. mu is held.
func (n *Network) latency(d Direction) time.Duration {
	if n.fixed > 0 {
		return n.delays[d] + n.fixed
	}
	return n.delays[d] + 100*time.Microsecond + time.Duration(n.random.IntN(400_000))
}

// change applies a fault or its end, and makes all readers look again.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	for _, c := range n.conns {
		c.wake()
	}
}

func (n *Network) count(faults map[Direction]int, all []Direction) (heal func()) {
	add := func(delta int) {
		n.change(func() {
			for _, d := range all {
				faults[d] += delta
			}
		})
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

// Cut drops all packets in these directions.
func (n *Network) Cut(all ...Direction) (heal func()) { return n.count(n.cuts, all) }

// CutStreams drops TCP in these directions, and lets datagrams pass.
func (n *Network) CutStreams(all ...Direction) (heal func()) {
	healStreams, healCut := n.count(n.streamCuts, all), n.Cut(all...)
	return func() { healStreams(); healCut() }
}

// CutCalls drops all packets of the connections that the machine From opens to the address To. Other connections
// between the two machines pass, as on another card. Router stands for the register.
func (n *Network) CutCalls(all ...Direction) (heal func()) { return n.count(n.callCuts, all) }

// FixLatency gives every packet the same latency, so that the number of hops decides which message arrives first.
func (n *Network) FixLatency(d time.Duration) { n.change(func() { n.fixed = d }) }

// Delay adds to the latency of a direction. 0 ends that.
func (n *Network) Delay(d Direction, by time.Duration) { n.change(func() { n.delays[d] = by }) }

func (n *Network) healAll() {
	n.change(func() { clear(n.cuts); clear(n.callCuts); clear(n.streamCuts); clear(n.delays) })
}

// Reset closes all connections of a machine.
func (n *Network) Reset(ip netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range slices.Clone(n.conns) {
		if c.out.From == ip {
			c.close()
		}
	}
}

// Forget drops all further segments of a machine's open connections, as a strict firewall does
// that has lost its table. New connections pass.
func (n *Network) Forget(ip netip.Addr) {
	n.change(func() {
		for _, c := range n.conns {
			c.forgotten = c.forgotten || c.out.From == ip || c.out.To == ip
		}
	})
}

// unplug closes all sockets of a machine, as the end of its daemon does.
func (n *Network) unplug(ip netip.Addr) {
	n.mu.Lock()
	delete(n.listeners, ip)
	n.mu.Unlock()
	n.Reset(ip)
}

// discard closes a connection that a killed daemon has opened, and takes it out of the count. The
// goroutines of that daemon go through an ordinary stop, which tries to hand over for a whole timeout.
func (n *Network) discard(conn net.Conn) {
	conn.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.traffic.Connections--
}

// synRetry is the time after which Linux repeats the first packet of a connection.
const synRetry = time.Second

var errRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}

func (n *Network) dial(ctx context.Context, from netip.Addr, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	call := Direction{from, to.Addr()}
	d := Direction{from, cmp.Or(n.firstIPs[call.To], call.To)}
	for pause := n.latency(d) + n.latency(d.Reverse()); ; pause = synRetry {
		n.mu.Unlock()
		err := wait.Sleep(ctx, pause)
		n.mu.Lock()
		if err != nil {
			return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
		}
		if n.cuts[d]+n.cuts[d.Reverse()]+n.callCuts[call] == 0 && !n.losesSegment(d) && !n.losesSegment(d.Reverse()) {
			break
		}
	}
	here, there := newConn(n, d), newConn(n, d.Reverse())
	here.peer, there.peer = there, here
	here.call, there.call = call, call
	if to.Port() != Port || !n.listeners[d.To].offer(there) {
		return nil, errRefused
	}
	n.conns = append(n.conns, here, there)
	n.traffic.Connections++
	return here, nil
}

// A listener accepts the connections that are offered to it.
type listener struct {
	mu      *sync.Mutex
	at      net.Addr
	backlog chan net.Conn
	closed  bool
	onClose func() // may be nil
}

func newListener(mu *sync.Mutex, at net.Addr) *listener {
	return &listener{mu: mu, at: at, backlog: make(chan net.Conn, 1024)}
}

// offer reports whether the listener, which may be nil, has queued a connection. mu is held.
func (l *listener) offer(c net.Conn) bool {
	if l == nil || l.closed || len(l.backlog) == cap(l.backlog) {
		return false
	}
	l.backlog <- c
	return true
}

func (l *listener) Addr() net.Addr { return l.at }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.closed = true
		close(l.backlog)
		if l.onClose != nil {
			l.onClose()
		}
	}
	return nil
}
