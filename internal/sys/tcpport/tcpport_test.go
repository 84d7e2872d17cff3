package tcpport

import (
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func listen(t *testing.T) (net.Listener, netip.AddrPort) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	t.Cleanup(func() { ln.Close() })
	return ln, netip.MustParseAddrPort(ln.Addr().String())
}

func queued(t *testing.T, d *Diag, at netip.AddrPort) int {
	all, err := d.Listeners()
	i := slices.IndexFunc(all, func(l Listener) bool { return l.Addr == at })
	if i < 0 {
		t.Fatalf("%v is not among %+v: %v", at, all, err)
	}
	return all[i].Queued
}

func TestKnockCompletesNoHandshake(t *testing.T) {
	ln, at := listen(t)
	var d Diag
	defer d.Close()
	const knocks = 50
	for range knocks {
		if got, err := Knock(netip.Addr{}, at, time.Minute); got != Accepted {
			t.Fatalf("an open port: %q, %v", got, err)
		}
	}
	// The kernel sends the delayed ACK if this process stalls in the middle of a knock.
	if n := queued(t, &d, at); n > knocks/10 {
		t.Errorf("%d of %d knocks have reached the server", n, knocks)
	}
	ln.Close()
	if got, err := Knock(netip.Addr{}, at, time.Minute); got != Refused {
		t.Errorf("a closed port: %q, %v", got, err)
	}
}

func TestDiagFollowsAConnectionThroughTheServer(t *testing.T) {
	ln, at := listen(t)
	var d Diag
	defer d.Close()
	await := func(queue int, want Conn) {
		t.Helper()
		want.Port = at.Port()
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			all, err := d.Conns([]uint16{at.Port()})
			if slices.Equal(slices.Collect(maps.Values(all)), []Conn{want}) && queued(t, &d, at) == queue {
				return
			}
			if time.Since(began) > 10*time.Second {
				t.Fatalf("%+v, %v; want %+v and a queue of %d", all, err, want, queue)
			}
		}
	}
	client, err := net.Dial("tcp", at.String())
	testutil.Must(t, err)
	defer client.Close()
	_, err = io.WriteString(client, "ping")
	testutil.Must(t, err)
	await(1, Conn{Unread: true})
	server, err := ln.Accept()
	testutil.Must(t, err)
	defer server.Close()
	await(0, Conn{Accepted: true, Unread: true})
	_, err = io.CopyN(server, server, 4)
	testutil.Must(t, err)
	await(0, Conn{Accepted: true, Handled: 8})
}
