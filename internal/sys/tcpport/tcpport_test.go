package tcpport

import (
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

func TestDiagCountsAConnectionUntilItIsAccepted(t *testing.T) {
	ln, at := listen(t)
	var d Diag
	defer d.Close()
	await := func(want int) {
		t.Helper()
		for began := time.Now(); queued(t, &d, at) != want; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > 10*time.Second {
				t.Fatalf("the queue has %d connections, want %d", queued(t, &d, at), want)
			}
		}
	}
	client, err := net.Dial("tcp", at.String())
	testutil.Must(t, err)
	defer client.Close()
	await(1)
	server, err := ln.Accept()
	testutil.Must(t, err)
	defer server.Close()
	await(0)
}
