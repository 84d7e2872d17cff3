package port

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A tenant is a cluster whose port is a part of a shared one. It answers each connection
// with its name.
type tenant struct {
	name   string
	creds  *pki.Credentials
	pin    pki.Pin
	branch *ClusterListener
	port   *Port
}

func newTenant(t *testing.T, s *Shared, name string) *tenant {
	t.Helper()
	authority, err := pki.NewAuthority(pki.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	n := &tenant{name: name, creds: pki.NewCredentials(authority, name, nil), pin: authority.Pin(), branch: s.Listen(authority.ServerNames())}
	p := New(n.branch, n.creds, slog.New(slog.DiscardHandler), func(string, string) error { return nil }, func(string) string { return "" }, func(netip.Addr) bool { return false })
	n.port = p
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	for _, q := range []*connQueue{p.API, p.Join} {
		go func() {
			for {
				conn, err := q.Accept()
				if err != nil {
					return
				}
				io.WriteString(conn, name)
				conn.Close()
			}
		}()
	}
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return n
}

func runShared(t *testing.T) *Shared {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewShared(ln, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s
}

// ask returns who answers.
func ask(s *Shared, config *tls.Config) (string, error) {
	conn, err := tls.Dial("tcp", s.ln.Addr().String(), config)
	if err != nil {
		return "", NotServed(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	b, err := io.ReadAll(conn)
	return string(b), err
}

func TestSharedPortTellsClustersApart(t *testing.T) {
	s := runShared(t)
	a, b := newTenant(t, s, "a"), newTenant(t, s, "b")
	for _, n := range []*tenant{a, b} {
		if got, err := ask(s, n.creds.Client(pki.ProtoAPI, "")); err != nil || got != n.name {
			t.Errorf("member of %s: answered by %q, %v", n.name, got, err)
		}
		if got, err := ask(s, pki.JoinClient(n.pin, nil, nil)); err != nil || got != n.name {
			t.Errorf("newcomer to %s: answered by %q, %v", n.name, got, err)
		}
	}

	// A member's address does not replace the name of its cluster.
	b.branch.Know(func(netip.Addr) bool { return true })
	for _, host := range []string{"w1.example", ""} {
		c := b.creds.Client(pki.ProtoAPI, "")
		c.ServerName = host
		if _, err := ask(s, c); !errors.Is(err, ErrNotServed) {
			t.Errorf("naming %q: %v", host, err)
		}
	}

	// One that has gone is refused in words, and the others stay.
	b.branch.Close()
	if _, err := ask(s, b.creds.Client(pki.ProtoAPI, "")); !errors.Is(err, ErrNotServed) {
		t.Errorf("a cluster that has gone: %v", err)
	}
	if got, err := ask(s, a.creds.Client(pki.ProtoAPI, "")); err != nil || got != "a" {
		t.Errorf("after that: answered by %q, %v", got, err)
	}
}

// Connections that say nothing keep nobody out.
func TestIdleConnectionsDoNotBlockTheSharedPort(t *testing.T) {
	s := runShared(t)
	a := newTenant(t, s, "a")
	a.branch.Know(func(netip.Addr) bool { return true })
	for range 2 * sharedPerSource {
		conn, err := net.Dial("tcp", s.ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	for range 8 {
		if got, err := ask(s, a.creds.Client(pki.ProtoAPI, "")); err != nil || got != "a" {
			t.Fatalf("answered by %q, %v", got, err)
		}
	}
	s.members.mu.Lock()
	defer s.members.mu.Unlock()
	if s.members.count > sharedPerSource {
		t.Errorf("%d connections are waited for", s.members.count)
	}
}

func TestThrottleLimitsTheReadRate(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		th := newThrottle()
		for read := 0; read < throttleBurst; read += 16 << 10 {
			if wait := th.take(16 << 10); wait != 0 {
				t.Fatalf("waits %s after %d bytes", wait, read)
			}
		}
		// All that is read from now on is read at the rate, however many connections there are.
		sum := time.Duration(0)
		for range 100 {
			sum = th.take(throttleRate / 100)
		}
		if sum < 990*time.Millisecond || sum > 1010*time.Millisecond {
			t.Errorf("a second's worth takes %s", sum)
		}
		time.Sleep(sum + time.Second/10)
		if wait := th.take(throttleRate / 20); wait != 0 {
			t.Errorf("waits %s after a pause", wait)
		}
	})
}

// A member that sends without end is read at its cluster's pace, and others at theirs.
func TestSharedPortThrottlesEachCluster(t *testing.T) {
	testutil.Long(t)
	s := runShared(t)
	read := make(map[string]chan time.Duration)
	creds := make(map[string]*pki.Credentials)
	const size = 256 << 10
	for _, name := range []string{"busy", "calm"} {
		authority, err := pki.NewAuthority(pki.NewSecret())
		if err != nil {
			t.Fatal(err)
		}
		creds[name] = pki.NewCredentials(authority, name, nil)
		p := New(s.Listen(authority.ServerNames()), creds[name], slog.New(slog.DiscardHandler), func(string, string) error { return nil }, func(string) string { return "" }, func(netip.Addr) bool { return false })
		if name == "busy" {
			p.throttle.bytes = rate.NewLimiter(size/2, 1)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); p.Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done })
		took := make(chan time.Duration, 1)
		read[name] = took
		go func() {
			conn, err := p.API.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			began := time.Now()
			if n, err := io.Copy(io.Discard, conn); n != size {
				t.Errorf("%s: read %d bytes: %v", name, n, err)
			}
			took <- time.Since(began)
		}()
	}
	for _, name := range []string{"busy", "calm"} {
		conn, err := tls.Dial("tcp", s.ln.Addr().String(), creds[name].Client(pki.ProtoAPI, ""))
		if err != nil {
			t.Fatal(err)
		}
		go func() { conn.Write(make([]byte, size)); conn.Close() }()
	}
	calm, busy := <-read["calm"], <-read["busy"]
	if busy < 1900*time.Millisecond {
		t.Errorf("the busy cluster was read in %s", busy)
	}
	if calm >= busy {
		t.Errorf("the calm one had to wait for it: %s", calm)
	}
}

func TestBeatsDoNotWaitForAThrottledSnapshot(t *testing.T) {
	s := runShared(t)
	n := newTenant(t, s, "a")
	n.port.throttle.take(3600 * throttleRate)
	out, err := tls.Dial("tcp", s.ln.Addr().String(), n.creds.Client(pki.ProtoBeat, ""))
	testutil.Must(t, err)
	defer out.Close()
	_, err = out.Write([]byte{0})
	testutil.Must(t, err)
	in, err := n.port.Beats.Accept()
	testutil.Must(t, err)
	read := make(chan error, 1)
	go func() { _, err := in.Read(make([]byte, 1)); read <- err }()
	select {
	case err := <-read:
		testutil.Must(t, err)
	case <-time.After(20 * time.Second):
		t.Error("the beat waits for the limit of the other connections")
	}
}
