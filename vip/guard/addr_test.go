package guard

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

func TestAddressKeysRoundTrip(t *testing.T) {
	keys := map[[16]byte]bool{}
	for _, text := range []string{"10.0.0.1", "fd00::1", "fe80::1%2", "fe80::1%3", "fe80::2%2", "fe80::1%70000", "169.254.0.1"} {
		a := netip.MustParseAddr(text)
		if err := checkAddr(canonical(a)); err != nil {
			t.Error(err)
		}
		if got := addrOf(keyOf(a)); got != a || keys[keyOf(a)] {
			t.Errorf("%s comes back as %s, or has another's key", a, got)
		}
		keys[keyOf(a)] = true
		if got, ok := nftAddr(nftKey(a)); !ok || got != a {
			t.Errorf("%s comes back from nftables as %s", a, got)
		}
	}
	// An older raftvip armed link-local addresses without their links.
	if got, want := addrOf(netip.MustParseAddr("fe80::1").As16()), netip.MustParseAddr("fe80::1"); got != want {
		t.Errorf("without a link: %s", got)
	}
	for text, want := range map[string]string{"fe80::1": "no interface index", "fe80::1%eth0": "no interface index", "fe80::5:0:0:0:1%2": "fe80::/64", "ff02::1%2": "not a unicast address", "::": "not a unicast address"} {
		if err := checkAddr(netip.MustParseAddr(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	listed := map[netip.Addr]bool{netip.MustParseAddr("fe80::1%2"): true, netip.MustParseAddr("fe80::1%3"): true, vip4: true}
	for text, want := range map[string]int{"fe80::1": 2, "fe80::1%3": 1, "fe80::1%4": 0, "fe80::2": 0, vip4.String(): 1} {
		if got := among(listed, netip.MustParseAddr(text)); len(got) != want {
			t.Errorf("%s is there as %v, want %d", text, got, want)
		}
	}
}

// TestLinkLocalAddressIsGuardedPerLink: one address on two links, each under a group of its own.
func TestLinkLocalAddressIsGuardedPerLink(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		in(t, w.node, func() error {
			return netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth1"}, PeerName: "p1", PeerNamespace: netlink.NsFd(w.probe.file.Fd())})
		})
		run(t, w.probe, "ip", "link", "set", "p1", "up")
		for _, dev := range []string{"p0", "p1"} {
			run(t, w.probe, "ip", "address", "add", "fe80::2/64", "dev", dev, "nodad")
		}
		for _, dev := range []string{"eth0", "eth1"} {
			run(t, w.node, "ip", "link", "set", dev, "up")
		}
		g, err := tryOpen(w.node, opts)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Check(); err != nil {
			t.Fatal(err)
		}
		gateway := netip.MustParseAddr("fe80::1")
		for group, dev := range []string{"eth0", "eth1"} {
			a, _ := onLink(gateway.AsSlice(), indexOf(t, w.node, dev))
			if err := g.Arm(uint32(group), []netip.Addr{a}); err != nil {
				t.Fatal(err)
			}
			run(t, w.node, "ip", "address", "add", "fe80::1/64", "dev", dev, "nodad")
		}
		// A datagram to a port that nobody has is refused by whoever has the address.
		answers := func(dev string) bool {
			to, _ := onLink(gateway.AsSlice(), indexOf(t, w.probe, dev))
			var refused bool
			in(t, w.probe, func() error {
				c, err := net.Dial("udp6", netip.AddrPortFrom(to, 9).String())
				if err != nil {
					return err
				}
				defer c.Close()
				if _, err := c.Write([]byte("?")); err != nil {
					return err
				}
				c.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
				_, err = c.Read(make([]byte, 1))
				refused = errors.Is(err, unix.ECONNREFUSED)
				return nil
			})
			return refused
		}
		judge := func(when string, at0, at1 bool) {
			t.Helper()
			for dev, want := range map[string]bool{"p0": at0, "p1": at1} {
				// A neighbour's first question may go before its own link is ready.
				if want {
					eventually(t, when+": answers on "+dev, func() bool { return answers(dev) })
				} else if answers(dev) {
					t.Errorf("%s: answers on %s", when, dev)
				}
			}
		}
		until := boottime.Now() + time.Hour
		g.SetDeadline(0, until)
		judge("the first group has a lease", true, false)
		g.SetDeadline(1, until)
		judge("both have", true, true)
		g.SetDeadline(0, 0)
		g.Settle(0)
		judge("the second has", false, true)

		if err := g.Close(); !errors.Is(err, ErrAddressLeft) {
			t.Fatalf("closed with the addresses there: %v", err)
		}
		g = open(t, w.node, opts)
		if n := g.Status().Inherited; n != 2 {
			t.Errorf("a later process keeps %d shut, not 2", n)
		}
		judge("after the process has ended", false, false)
	})
}
