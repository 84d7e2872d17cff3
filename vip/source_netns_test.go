//go:build linux

package vip_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/vip"
)

// TestNetnsConnectionsComeFromOwnAddresses: the kernel would take the virtual address.
func TestNetnsConnectionsComeFromOwnAddresses(t *testing.T) {
	l := newLab(t)
	port := "0"
	for _, family := range []string{"4", "6"} {
		l.atPeer(func() {
			ln, err := net.Listen("tcp"+family, ":"+port)
			l.must(err)
			l.atClose(func() { _ = ln.Close() })
			_, port, err = net.SplitHostPort(ln.Addr().String())
			l.must(err)
		})
	}
	l.ip("addr flush dev v0 scope global")
	l.ip("addr add 10.0.0.5/24 dev v0")
	l.ip("addr add fd00::1/64 dev v0 nodad")
	l.ip("addr add fd00::5/64 dev v0 nodad")
	virtual := []netip.Addr{netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("fd00::5")}
	s := vip.Source{Virtual: func(a netip.Addr) bool { return a == virtual[0] || a == virtual[1] }}
	dial := func(to string, control func(*net.Dialer)) (string, error) {
		d := net.Dialer{Timeout: 2 * time.Second}
		control(&d)
		conn, err := d.DialContext(context.Background(), "tcp", net.JoinHostPort(to, port))
		if err != nil {
			return "", err
		}
		defer func() { _ = conn.Close() }()
		host, _, err := net.SplitHostPort(conn.LocalAddr().String())
		return host, err
	}
	guarded := func(d *net.Dialer) { d.ControlContext = s.Control }
	for _, tt := range []struct{ to, kernel, own string }{{"10.0.0.2", "10.0.0.5", "10.0.0.1"}, {"fd00::2", "fd00::5", "fd00::1"}} {
		if got, err := dial(tt.to, func(*net.Dialer) {}); err != nil || got != tt.kernel {
			t.Fatalf("not the case that was meant: from %s, %v", got, err)
		}
		if tt.own == "10.0.0.1" {
			if _, err := dial(tt.to, guarded); err == nil || !strings.Contains(err.Error(), "only virtual addresses") {
				t.Errorf("without an own address: %v", err)
			}
			l.ip("addr add 10.0.0.1/24 dev v0")
		}
		if got, err := dial(tt.to, guarded); err != nil || got != tt.own {
			t.Errorf("to %s: from %s, %v; want %s", tt.to, got, err, tt.own)
		}
	}
	// Where the kernel does well, its choice stands.
	s.Virtual = func(netip.Addr) bool { return false }
	if got, err := dial("10.0.0.2", guarded); err != nil || got != "10.0.0.5" {
		t.Errorf("without virtual addresses: from %s, %v", got, err)
	}
}

// TestNetnsSourceIsBoundBeforeConnecting: the addresses change between the choice of a source and
// the connection, as in a restart of the network.
func TestNetnsSourceIsBoundBeforeConnecting(t *testing.T) {
	const flush = "addr flush dev v0 scope global"
	own, virtual := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.5")
	restart := []string{flush, "addr add 10.0.0.5/24 dev v0"}
	for _, tt := range []struct {
		name                   string
		before, between, after []string
		want                   error
	}{
		{"the own address goes", nil, restart, nil, syscall.ENETUNREACH},
		{"the virtual address comes first", []string{flush}, restart, nil, syscall.ENETUNREACH},
		{"only TCP has a route", []string{"rule add ipproto 17 unreachable"}, nil, []string{"rule del ipproto 17"}, syscall.ECONNREFUSED},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab(t)
			run := func(commands []string) {
				for _, command := range commands {
					l.ip(command)
				}
			}
			run(tt.before)
			defer run(tt.after)
			s := vip.Source{Preferred: own, Virtual: func(a netip.Addr) bool { return a == virtual }}
			d := net.Dialer{ControlContext: func(ctx context.Context, network, address string, c syscall.RawConn) error {
				defer run(tt.between)
				return s.Control(ctx, network, address, c)
			}}
			// Nothing listens: a refusal shows that the SYN has left.
			if _, err := d.DialContext(t.Context(), "tcp", "10.0.0.2:7355"); !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
		})
	}
}

// TestNetnsPreferredSourceIsVirtual: where the kernel names no source, the preferred one stands in,
// unless it is virtual.
func TestNetnsPreferredSourceIsVirtual(t *testing.T) {
	l := newLab(t)
	l.ip("rule add ipproto 17 unreachable")
	defer l.ip("rule del ipproto 17")
	for virtual, want := range map[bool]error{false: syscall.ECONNREFUSED, true: syscall.ENETUNREACH} {
		s := vip.Source{Preferred: netip.MustParseAddr("10.0.0.1"), Virtual: func(netip.Addr) bool { return virtual }}
		d := net.Dialer{ControlContext: s.Control}
		if _, err := d.DialContext(t.Context(), "tcp", "10.0.0.2:7355"); !errors.Is(err, want) {
			t.Errorf("virtual %v: got %v, want %v", virtual, err, want)
		}
	}
}

func TestNetnsSourceOfLinkLocalPeer(t *testing.T) {
	l := newLab(t)
	// Package net caches the index of a zone, and only that of lo stays from test to test.
	l.ip("addr add fe80::77/64 dev lo nodad")
	defer l.ip("addr del fe80::77/64 dev lo")
	ln, err := net.Listen("tcp6", ":7355")
	l.must(err)
	defer ln.Close()
	d := net.Dialer{ControlContext: vip.Source{Virtual: func(netip.Addr) bool { return false }}.Control}
	for _, zone := range []string{"lo", "1"} {
		netlab.MustWait(t, 10*time.Second, "a connection in zone "+zone, func() error { // the local route follows the address
			conn, err := d.DialContext(t.Context(), "tcp", "[fe80::77%"+zone+"]:7355")
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
}
