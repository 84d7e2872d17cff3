//go:build linux

package vip_test

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/raftvip/raftvip/vip"
	"github.com/vishvananda/netlink"
)

// At a deletion, the kernel leaves the address's solicited-node group even if it is not in it for
// that address. A membership of the Host's would absorb that, and its end would then take the
// group from a later address. Each case ends with addresses that a new neighbour must reach.
func TestNetnsIPv6AddressesStayReachableAfterEarlierReleases(t *testing.T) {
	var virtual []netip.Addr
	for i := range 32 {
		virtual = append(virtual, netip.AddrFrom16([16]byte{0: 0xfd, 13: 5, 15: byte(1 + i)}))
	}
	own := netip.MustParseAddr("fd00::1:0:5:1") // in the group of the first virtual address

	type changer func(kinds ...vip.ChangeKind)
	releaseWhileDown := func(l *lab, change changer) {
		l.must(os.WriteFile("/proc/sys/net/ipv6/conf/v0/keep_addr_on_down", []byte("1"), 0o644))
		change(vip.AddAddress)
		l.ip("link set v0 down")
		change(vip.DeleteAddress)
		l.ip("link set v0 up")
	}
	for name, history := range map[string]func(*lab, changer) []netip.Addr{
		"interrupted takeover": func(_ *lab, change changer) []netip.Addr {
			change(vip.AddAddress, vip.DeleteAddress) // in one request, so before the kernel's worker joins
			change(vip.AddAddress)
			return virtual
		},
		"link down": func(l *lab, change changer) []netip.Addr {
			releaseWhileDown(l, change)
			change(vip.AddAddress)
			return virtual
		},
		"own address after link down": func(l *lab, change changer) []netip.Addr {
			l.ip("addr add " + own.String() + "/64 dev v0 nodad")
			releaseWhileDown(l, change)
			return []netip.Addr{own}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			link, err := netlink.LinkByName("v0")
			l.must(err)
			server, err := net.Listen("tcp6", "[::]:0")
			l.must(err)
			defer func() { _ = server.Close() }()
			port := server.Addr().(*net.TCPAddr).AddrPort().Port()

			host, err := vip.OpenHost()
			l.must(err)
			held := history(l, func(kinds ...vip.ChangeKind) {
				var changes []vip.Change
				for _, ip := range virtual {
					for _, kind := range kinds {
						changes = append(changes, vip.Change{Kind: kind, Link: link.Attrs().Index,
							Address: vip.KernelAddress{Prefix: netip.PrefixFrom(ip, 128), NoDAD: true}})
					}
				}
				if errs := host.Change(changes); errs != nil {
					t.Error(errs)
				}
			})
			for _, ip := range held {
				<-l.answer(ip) // the worker has joined
			}
			host.Close() // as in a restart in place

			l.atPeer(func() {
				l.ip("neigh flush dev p0")
				for _, ip := range held {
					conn, err := net.DialTimeout("tcp6", netip.AddrPortFrom(ip, port).String(), 10*time.Second)
					l.must(err)
					l.must(conn.Close())
				}
			})
		})
	}
}
