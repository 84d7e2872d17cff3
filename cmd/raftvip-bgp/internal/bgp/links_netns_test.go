package bgp

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestUnnumberedAndLinkLocalNeighbors: each node has a cable of its own to FRR, with only link-local addresses. n1 is
// unnumbered, and n2 names the router's address and asks for BFD, which the router lacks.
func TestUnnumberedAndLinkLocalNeighbors(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	t.Parallel()
	l := newLab(t)
	n1, n2 := l.Node(0), l.Node(1)
	l.exec(l.router, "sysctl", "-qw", "net.ipv6.conf.all.forwarding=1")
	for i, n := range l.Nodes() {
		port := fmt.Sprint("swp", i+1)
		l.exec(l.router, "ip", "link", "add", port, "address", "02:00:00:00:00:01", "up", "type", "veth", "peer", "uplink", "address", fmt.Sprint("02:00:00:00:00:1", i), "netns", n.Namespace())
		l.exec(n, "sh", "-ec", "ip link set uplink up; sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.uplink.rp_filter=0")
	}
	_, err := l.StartFRR(l.router, "bgpd", l.documented("frr-unnumbered")+` exit-address-family
 neighbor fe80::ff:fe00:11 peer-group lb
 neighbor fe80::ff:fe00:11 interface swp2
 address-family ipv6 unicast
  neighbor lb activate
 exit-address-family
 no bgp ebgp-requires-policy
`)
	l.must(err)
	s := l.settings()
	s.Neighbors = []message.Neighbor{{Interface: "uplink", Port: 179, RemoteAS: 65000}}
	a := l.start(n1, s)
	s.Neighbors = []message.Neighbor{{Address: netip.MustParseAddr("fe80::ff:fe00:1%uplink"), Port: 179, RemoteAS: 65000, BFD: &message.BFD{Interval: 100 * time.Millisecond, Multiplier: 3}}}
	b := l.start(n2, s)
	a.own(5)
	l.allBy(n1)
	b.own(6)
	l.allBy(n2)

	both := request(message.Ensure, 7)
	both.Addresses = append(both.Addresses, message.Address{Address: netip.MustParseAddr("2001:db8::50"), Length: 128})
	a.ask(both)
	netlab.MustWait(t, 20*time.Second, "the IPv6 route", func() error {
		if out := l.exec(l.router, "ip", "-6", "route", "show", "2001:db8::50"); !strings.Contains(out, "swp1") {
			return errors.New(out)
		}
		return nil
	})
	netlab.MustWait(t, 20*time.Second, "a warning about BFD", func() error {
		if got := b.ask(request(message.Preflight, 0)); !got.OK || !strings.Contains(got.Warning, "BFD with neighbor fe80::ff:fe00:1%uplink is not up") {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}
