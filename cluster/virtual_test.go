package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func init() {
	// Only inside a synctest bubble has the time no monotonic reading. A bubble begins with the year 2000.
	booted := time.Date(1999, 12, 31, 23, 0, 0, 0, time.UTC)
	boottime.Virtual = func() (time.Duration, bool) {
		now := time.Now()
		return now.Sub(booted), now == now.Round(0)
	}
}

func isVirtual() bool {
	_, is := boottime.Virtual()
	return is
}

// inVirtualTime runs a test whose members talk through memory. The test must not be parallel.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	// yamux has timers in a sync.Pool, which must not pass into or out of a bubble.
	emptyPools := func() { runtime.GC(); runtime.GC() }
	emptyPools()
	defer emptyPools()
	if shm, err := os.MkdirTemp("/dev/shm", "raftvip-test-"); err == nil { // syncs cost nothing there
		defer os.RemoveAll(shm)
		t.Setenv("TMPDIR", shm)
	}
	testutil.Synctest(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) }) // for the timeouts of connections
		test(t)
	})
}

// inRealTime begins a test that needs real sockets or real time. It runs after all tests in virtual time,
// because the timers of its connections outlive it.
func inRealTime(t *testing.T) {
	t.Helper()
	testutil.Long(t)
	t.Parallel()
}

// memoryNet is the network of the tests in virtual time.
var memoryNet struct {
	ports     atomic.Int32
	listeners sync.Map // address to *memoryListener
	onDial    sync.Map // address to a func() that runs before each dial
}

const memoryLatency = 100 * time.Microsecond

func newMemoryAddress() string { return fmt.Sprint("127.0.0.1:", 1024+memoryNet.ports.Add(1)%60000) }

func tcpAddr(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

type memoryListener struct {
	address string
	conns   chan net.Conn
	closed  chan struct{}
}

func listenInMemory(address string) net.Listener {
	l := &memoryListener{address, make(chan net.Conn), make(chan struct{})}
	memoryNet.listeners.Store(address, l)
	return l
}

func (l *memoryListener) Addr() net.Addr { return tcpAddr(l.address) }

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	if memoryNet.listeners.CompareAndDelete(l.address, l) {
		close(l.closed)
	}
	return nil
}

func dialInMemory(ctx context.Context, _, address string) (net.Conn, error) {
	if before, ok := memoryNet.onDial.Load(address); ok {
		before.(func())()
	}
	time.Sleep(2 * memoryLatency)
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	found, ok := memoryNet.listeners.Load(address)
	if !ok {
		return nil, refused
	}
	l, source := found.(*memoryListener), tcpAddr(newMemoryAddress())
	readHere, writeThere := net.Pipe()
	readThere, writeHere := net.Pipe()
	here, there := newMemoryConn(readHere, writeHere, source, tcpAddr(address)), newMemoryConn(readThere, writeThere, l.Addr(), source)
	select {
	case l.conns <- there:
		return here, nil
	case <-l.closed:
	case <-ctx.Done():
	}
	return nil, errors.Join(refused, here.Close(), there.Close())
}

// A memoryConn is a pipe whose writes do not wait for the reader, like those of a socket.
type memoryConn struct {
	net.Conn      // for reading
	local, remote net.Addr
	sent          chan segment
	closed        atomic.Bool
}

// A segment is one write. Writes of one instant arrive together: yamux holds a mutex while it waits for the
// rest of a frame, which would stop virtual time.
type segment struct {
	data []byte // nil ends the stream
	due  time.Time
}

func newMemoryConn(read, write net.Conn, local, remote net.Addr) *memoryConn {
	c := &memoryConn{Conn: read, local: local, remote: remote, sent: make(chan segment, 1024)}
	go func() {
		defer write.Close()
		for s := <-c.sent; s.data != nil; s = <-c.sent {
			time.Sleep(time.Until(s.due))
			write.Write(s.data) // fails only if the other end is closed, which the next Read reports
		}
	}()
	return c
}

func (c *memoryConn) LocalAddr() net.Addr  { return c.local }
func (c *memoryConn) RemoteAddr() net.Addr { return c.remote }

func (c *memoryConn) Write(b []byte) (int, error) {
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	c.sent <- segment{append([]byte{}, b...), time.Now().Add(memoryLatency)}
	return len(b), nil
}

func (c *memoryConn) Close() error {
	if !c.closed.Swap(true) {
		c.sent <- segment{}
	}
	return c.Conn.Close()
}

// joinThrough is Join. In virtual time it calls the member's handler, because Join opens a socket.
func joinThrough(via *member, token pki.Token, req JoinRequest) (JoinAnswer, pki.Secret, error) {
	if !isVirtual() {
		return Join(context.Background(), via.Advertise(), token, nil, req)
	}
	req.TokenID, req.Proof, req.Level = token.ID, token.Proof(), state.FeatureLevel
	answer, err := via.handleJoin(context.Background(), req)
	if err != nil {
		return JoinAnswer{}, pki.Secret{}, err
	}
	got := answer.(JoinAnswer)
	secret, err := pki.ParseSecret(got.Secret)
	return got, secret, err
}
