package port

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A routedLab has the ports a and b on two hosts. Packets from a to b pass a router.
type routedLab struct {
	t                    *testing.T
	a, b                 *Port
	hostA, hostB, router *netlab.Host
}

func (l *routedLab) shell(h *netlab.Host, script string) string {
	l.t.Helper()
	out, err := h.Exec(l.t.Context(), "sh", "-ec", script)
	testutil.Must(l.t, err)
	return out
}

func newRoutedLab(t *testing.T) *routedLab {
	t.Parallel()
	lab := netlab.ForTest(t, netlab.Options{Nodes: 3})
	l := &routedLab{t: t, hostA: lab.Node(0), hostB: lab.Node(1), router: lab.Node(2)}
	l.shell(l.router, "sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0")
	// Every kernel has reno. Like the usual cubic, it sends more until a packet is lost.
	l.shell(l.hostA, "ip route add "+l.hostB.Addr4(netlab.Front).String()+" via "+l.router.Addr4(netlab.Front).String()+" congctl reno")
	authority, err := pki.NewAuthority(pki.NewSecret())
	testutil.Must(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	run := func(name string, h *netlab.Host) *Port {
		var ln net.Listener
		var config net.ListenConfig
		config.SetMultipathTCP(false)
		testutil.Must(t, h.Do(func() (err error) { ln, err = config.Listen(t.Context(), "tcp", ":7355"); return err }))
		p := New(ln, pki.NewCredentials(authority, name, nil), slog.New(slog.DiscardHandler), func(string, string) error { return nil },
			func(string) string { return "" }, func(ip netip.Addr) bool { return ip != l.router.Addr4(netlab.Front) })
		dial := p.DialTCP
		p.DSCP = 46
		p.DialTCP = func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = h.Do(func() (err error) { conn, err = dial(ctx, network, address); return err })
			return conn, err
		}
		running.Go(func() {
			if err := p.Run(t.Context()); err != nil {
				t.Error(err)
			}
		})
		return p
	}
	l.a, l.b = run("a", l.hostA), run("b", l.hostB)
	return l
}

func portAt(ip netip.Addr) string { return netip.AddrPortFrom(ip, 7355).String() }

// A heartbeat waits for all bytes in the router's queue, whatever its priority.
func TestSnapshotLeavesTheQueueOfASlowLinkShort(t *testing.T) {
	l := newRoutedLab(t)
	// The queue holds 0.1 s, and drops what does not fit.
	l.shell(l.router, "tc qdisc add dev eth0 root tbf rate 4mbit burst 3k limit 50k")
	const size = 512 << 10
	layer := l.b.Layer("g")
	out, err := l.a.Layer("g").Dial(within(t, time.Minute), "b", portAt(l.hostB.Addr4(netlab.Front)))
	testutil.Must(t, err)
	in, err := layer.Accept()
	testutil.Must(t, err)
	testutil.Must(t, in.SetDeadline(time.Now().Add(time.Minute)))
	sent := make(chan error, 1)
	go func() { _, err := out.Write(make([]byte, size)); sent <- err }()
	_, err = io.CopyN(io.Discard, in, size)
	testutil.Must(t, errors.Join(err, out.Close(), <-sent))

	var queues []struct{ Bytes, Drops int }
	testutil.Must(t, json.Unmarshal([]byte(l.shell(l.router, "tc -s -j qdisc show dev eth0 root")), &queues))
	if len(queues) != 1 || queues[0].Bytes < size || queues[0].Drops > 0 {
		t.Errorf("the router's queue: %+v, want the whole snapshot without an overflow", queues)
	}
}

// On a full link, an ordinary handshake takes longer than a dial may.
func TestHandshakesOfMembersHavePriority(t *testing.T) {
	l := newRoutedLab(t)
	for _, h := range []*netlab.Host{l.hostA, l.hostB} {
		l.shell(h, "nft 'table inet t { chain out { type filter hook output priority 0; "+
			"ip daddr "+l.router.Addr4(netlab.Front).String()+" ip dscp 0 meta priority 0:0 tcp flags & psh == psh counter accept; "+
			"meta priority 0:7 ip dscp 46 accept; meta priority 0:7 ip6 dscp 46 accept; tcp flags & (syn | psh) != 0 drop; }; }'")
	}
	for _, ip := range []netip.Addr{l.hostB.Addr4(netlab.Front), l.hostB.Addr6(netlab.Front)} {
		_, err := l.a.DialNode(t.Context(), pki.ProtoBeat, portAt(ip), "b")
		testutil.Must(t, err)
	}

	testutil.Must(t, l.router.Do(func() error {
		stranger, err := net.Dial("tcp", portAt(l.hostB.Addr4(netlab.Front)))
		if err != nil {
			return err
		}
		defer stranger.Close()
		return tls.Client(stranger, l.a.creds.Client(pki.ProtoAPI, "b")).HandshakeContext(t.Context())
	}))
	if rules := l.shell(l.hostB, "nft list table inet t"); strings.Contains(rules, "packets 0 ") {
		t.Errorf("the handshake with an unknown address had priority:\n%s", rules)
	}
}

// The keys of the datagrams end with the connection, so the kernel must not give up on it.
func TestConnectionWithDatagramsOutlastsTCPRetries(t *testing.T) {
	l := newRoutedLab(t)
	var conns [2]net.Conn
	for i := range conns {
		var err error
		conns[i], err = l.a.DialNode(t.Context(), pki.ProtoBeat, portAt(l.hostB.Addr4(netlab.Front)), "b")
		testutil.Must(t, err)
	}
	with, without := conns[0].(*Conn), conns[1]
	testutil.Must(t, l.hostA.Do(func() error {
		path, err := with.Datagrams()
		if err == nil {
			t.Cleanup(func() { path.Close() })
		}
		return err
	}))
	l.shell(l.router, "nft 'table inet t { chain through { type filter hook forward priority 0; policy drop; }; }'")
	l.shell(l.hostA, "sysctl -w net.ipv4.tcp_retries2=1")
	for _, conn := range conns {
		_, err := conn.Write([]byte{0})
		testutil.Must(t, err)
	}
	expect := func(conn net.Conn, within time.Duration, want error) {
		t.Helper()
		testutil.Must(t, conn.SetReadDeadline(time.Now().Add(within)))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	expect(without, time.Minute, syscall.ETIMEDOUT)
	expect(with, 500*time.Millisecond, os.ErrDeadlineExceeded)
}
