package port

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// two ports of one cluster, a and b, that run.
func two(t *testing.T) (a, b *Port) {
	t.Helper()
	return twoThatLog(t, slog.New(slog.DiscardHandler))
}

func twoThatLog(t *testing.T, log *slog.Logger) (a, b *Port) {
	t.Helper()
	authority, err := pki.NewAuthority(pki.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	run := func(name string) *Port {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p := New(ln, pki.NewCredentials(authority, name, nil), log,
			func(string, string) error { return nil }, func(string) string { return "" }, func(netip.Addr) bool { return true })
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		t.Cleanup(func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		return p
	}
	return run("a"), run("b")
}

// echo answers each byte on a group's connections, in the name of the group.
func echo(p *Port, group string) {
	layer := p.Layer(group)
	go func() {
		for {
			conn, err := layer.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				for one := make([]byte, 1); ; {
					if _, err := io.ReadFull(conn, one); err != nil {
						return
					}
					fmt.Fprintf(conn, "%s%s%s;", conn.(*Conn).Peer, one, group)
				}
			}()
		}
	}()
}

// said is the answer to a byte.
func said(conn net.Conn, say string) (string, error) {
	conn.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := io.WriteString(conn, say); err != nil {
		return "", err
	}
	var b strings.Builder
	for one := make([]byte, 1); one[0] != ';'; {
		if _, err := io.ReadFull(conn, one); err != nil {
			return b.String(), err
		}
		b.Write(one)
	}
	return b.String(), nil
}

func TestGroupsShareAConnection(t *testing.T) {
	a, b := two(t)
	at := b.ln.Addr().String()
	var conns []net.Conn
	for _, group := range []string{"default", "g1", "g2"} {
		echo(b, group)
		for range 2 {
			conn, err := a.Layer(group).Dial(within(t, 5*time.Second), "b", at)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, conn)
			if got, err := said(conn, "x"); got != "ax"+group+";" || err != nil {
				t.Errorf("group %s answers %q, %v", group, got, err)
			}
		}
	}
	if n := a.Connections(); n != 1 {
		t.Errorf("%d connections", n)
	}
	// One that is closed here ends no other, and whoever waits on it.
	ended := make(chan error, 1)
	go func() { _, err := conns[0].Read(make([]byte, 1)); ended <- err }()
	conns[0].Close()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read of a closed one: %v", err)
	}
	conns[0].SetReadDeadline(time.Time{}) // this read ends when the peer closes its side
	if _, err := conns[0].Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read after both sides have closed: %v", err)
	}
	if _, err := said(conns[1], "y"); err != nil {
		t.Errorf("the next one: %v", err)
	}
	// All end when the node is cut off, and say so; the next one is new.
	b.CutOff("a")
	for deadline := time.Now().Add(5 * time.Second); !conns[1].(*carried).Ended() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	if _, err := said(conns[1], "z"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after the end: %v", err)
	}
	conn, err := a.Layer("g1").Dial(within(t, 5*time.Second), "b", at)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := said(conn, "x"); err != nil {
		t.Errorf("a new one: %v", err)
	}
}

// TestSilentConnectionIsReplaced: a member that takes requests and answers nothing, on
// any stream, is called anew. One group that hangs is not the others' fault.
func TestSilentConnectionIsReplaced(t *testing.T) {
	a, b := two(t)
	at := b.ln.Addr().String()
	echo(b, "g1")
	b.Layer("hung") // accepts, and answers nothing
	hung, err := a.Layer("hung").Dial(within(t, 5*time.Second), "b", at)
	if err != nil {
		t.Fatal(err)
	}
	lively, err := a.Layer("g1").Dial(within(t, 5*time.Second), "b", at)
	if err != nil {
		t.Fatal(err)
	}
	ask := func() {
		t.Helper()
		hung.SetDeadline(time.Now().Add(200 * time.Millisecond))
		if _, err := io.WriteString(hung, "x"); err != nil {
			t.Fatal(err)
		}
	}
	wait := func() {
		t.Helper()
		if _, err := hung.Read(make([]byte, 1)); err == nil {
			t.Error("it answers")
		}
	}
	ask()
	if _, err := said(lively, "x"); err != nil {
		t.Fatal(err)
	}
	if wait(); hung.(*carried).Ended() {
		t.Error("a group that hangs ends the connection of all")
	}
	ask()
	if wait(); !hung.(*carried).Ended() {
		t.Error("a connection on which nothing comes gets new requests")
	}
	if _, err := said(lively, "x"); err != nil || hung.(*carried).Ended() {
		t.Errorf("a connection that recovers is not used again: %v", err)
	}
	ask()
	wait()
	if _, err := a.Layer("g1").Dial(within(t, 5*time.Second), "b", at); err != nil {
		t.Fatal(err)
	}
	if _, err := said(lively, "x"); err == nil {
		t.Error("the old connection stays open beside its successor")
	}
}

// slow is a connection whose writes take until they are let go.
type slow struct {
	net.Conn
	begun, let chan struct{}
	mu         sync.Mutex
	wrote      []string
}

func (s *slow) Write(b []byte) (int, error) {
	s.begun <- struct{}{}
	<-s.let
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrote = append(s.wrote, string(b))
	return len(b), nil
}

func (s *slow) Close() error { return nil }

func TestWritesAreBatched(t *testing.T) {
	s := &slow{begun: make(chan struct{}, 9), let: make(chan struct{}, 9)}
	g := newGathered(&Conn{Conn: s, port: &Port{}})
	done := make(chan struct{})
	go func() { g.send(); close(done) }()
	io.WriteString(g, "first")
	<-s.begun
	for _, text := range []string{"vote of g1 ", "vote of g2 ", "vote of g3"} {
		io.WriteString(g, text)
	}
	s.let <- struct{}{}
	<-s.begun
	s.let <- struct{}{}
	// Who writes more than may wait has to wait.
	g.Write(make([]byte, maxGathered))
	<-s.begun
	g.Write(make([]byte, maxGathered))
	blocked := make(chan error)
	go func() { _, err := io.WriteString(g, "late"); blocked <- err }()
	select {
	case err := <-blocked:
		t.Errorf("without a bound: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	g.Close()
	if err := <-blocked; !errors.Is(err, net.ErrClosed) {
		t.Errorf("when it ends: %v", err)
	}
	s.let <- struct{}{}
	<-done
	if len(s.wrote) != 3 || s.wrote[0] != "first" || s.wrote[1] != "vote of g1 vote of g2 vote of g3" {
		t.Errorf("wrote %.60q", s.wrote)
	}
}

// TestReadsEndWithTheConnection: no Read is left to yamux, which would spin until its session
// has closed. Here that never happens, as only the connection knows of its end.
func TestReadsEndWithTheConnection(t *testing.T) {
	a, b := two(t)
	echo(b, "g1")
	conn, err := a.Layer("g1").Dial(within(t, 5*time.Second), "b", b.ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	stream, ending := conn.(*carried).Stream, newGathered(nil)
	ended := make(chan error, 1)
	read := func() { _, err := ending.readStream(stream, make([]byte, 1)); ended <- err }
	time.AfterFunc(20*time.Millisecond, func() { ending.end(io.EOF) })
	for _, which := range []string{"that waits", "that begins later"} {
		stream.SetReadDeadline(time.Time{})
		go read()
		select {
		case err := <-ended:
			if err != io.EOF {
				t.Errorf("a read %s: %v", which, err)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("a read %s goes on", which)
		}
	}
}
