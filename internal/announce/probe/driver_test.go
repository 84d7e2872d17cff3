package probe

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/guardtest"
	"github.com/raftvip/raftvip/vip/guard"
)

// A bench is a driver whose node owns until it does not.
type bench struct {
	*Driver
	sockets sockets
	lost    atomic.Bool
}

// sockets are those of one group.
type sockets struct{ *guardtest.Fake }

func (s sockets) Listen(_ string, at netip.AddrPort) (net.Listener, error) {
	return s.Fake.Listen(1, at)
}
func (s sockets) TryListen(_ string, at netip.AddrPort) error { return s.Fake.TryListen(1, at) }

func newBench(t *testing.T, http bool) *bench {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer free.Close()
	b := &bench{sockets: sockets{&guardtest.Fake{}}}
	b.Driver = New(Config{
		Listen: netip.MustParseAddrPort(free.Addr().String()), HTTP: http, Sockets: b.sockets, Log: slog.New(slog.DiscardHandler),
		Owned: func(string) bool { return !b.lost.Load() },
	})
	t.Cleanup(b.Close)
	return b
}

// ask asks for an instance, and fails if the port is not in the wanted state then.
func (b *bench) ask(t *testing.T, do message.Verb, instance string, open bool) message.Answer {
	t.Helper()
	a := b.Ask(t.Context(), message.Request{Do: do, Instance: instance, Group: "g"})
	if a.Here != open {
		t.Errorf("%s for %s: %+v, %v", do, instance, a, a.Error)
	}
	return a
}

func (b *bench) dial(t *testing.T) (net.Conn, error) {
	t.Helper()
	c, err := net.DialTimeout("tcp", b.Listen.String(), 5*time.Second)
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// refuses waits until nobody listens.
func (b *bench) refuses(t *testing.T) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		if _, err := b.dial(t); errors.Is(err, syscall.ECONNREFUSED) {
			return
		} else if time.Since(begin) > 10*time.Second {
			t.Fatalf("the port does not refuse: %v", err)
		}
	}
}

// ended waits until the other end has closed the connection.
func ended(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(connTime / 2))
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection lasts: %v", err)
	}
}

// TestPortIsOpenOnlyWhileAnInstanceIsOwned: the port is open while one of its instances is owned.
func TestPortIsOpenOnlyWhileAnInstanceIsOwned(t *testing.T) {
	b := newBench(t, false)
	b.refuses(t)
	b.ask(t, message.Preflight, "A", false)
	b.ask(t, message.Ensure, "A", true)
	c, err := b.dial(t)
	if err != nil {
		t.Fatal(err)
	}
	if a := b.ask(t, message.Ensure, "B", true); a.Changed {
		t.Error("a port that is open was opened")
	}
	b.ask(t, message.Release, "A", true)
	b.Renew("g", 1)
	b.ask(t, message.Observe, "B", true)
	b.ask(t, message.Release, "B", false)
	ended(t, c)
	b.refuses(t)

	b.ask(t, message.Ensure, "A", true)
	if a := b.Ask(t.Context(), message.Request{Do: message.Release, Instance: "A", Group: "that it was in"}); !a.Here {
		t.Error("closed for an instance that was given up in another group")
	}
	b.lost.Store(true)
	b.Renew("g", 1)
	b.refuses(t)
	if a := b.ask(t, message.Ensure, "A", false); a.Error == nil || a.Error.Class != message.Expired {
		t.Errorf("after the lease: %+v", a)
	}
}

// TestReasonForAClosedPortIsReported: what keeps the port closed is told in words, before and when it matters.
func TestReasonForAClosedPortIsReported(t *testing.T) {
	b := newBench(t, false)
	other, err := net.Listen("tcp", b.Listen.String())
	if err != nil {
		t.Fatal(err)
	}
	for _, do := range []message.Verb{message.Preflight, message.Ensure} {
		if a := b.ask(t, do, "A", false); a.Error == nil || a.Error.Class != message.Retryable || !strings.Contains(a.Error.Text, "another program is using port") {
			t.Errorf("%s, port taken: %+v", do, a.Error)
		}
	}
	other.Close()
	b.ask(t, message.Ensure, "A", true)
	b.ask(t, message.Release, "A", false)
	b.sockets.Fail("listen", guard.ErrNotSilenced)
	for _, do := range []message.Verb{message.Preflight, message.Ensure} {
		if a := b.ask(t, do, "A", false); a.Error == nil || !a.Error.Class.Lasting() || !strings.Contains(a.Error.Text, "frozen daemon") {
			t.Errorf("%s, no guard for it: %+v", do, a.Error)
		}
	}
}

// TestHTTPProbeAnswersDespiteIdleConnections: any request is answered, and who holds many connections open keeps nobody from that.
func TestHTTPProbeAnswersDespiteIdleConnections(t *testing.T) {
	b := newBench(t, true)
	b.ask(t, message.Ensure, "A", true)
	first, err := b.dial(t)
	if err != nil {
		t.Fatal(err)
	}
	for range maxConns {
		if _, err := b.dial(t); err != nil {
			t.Fatal(err)
		}
	}
	ended(t, first)
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + b.Listen.String() + "/any/path")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK || string(text) != owns {
		t.Errorf("status %s, %q, %v", r.Status, text, err)
	}
}
