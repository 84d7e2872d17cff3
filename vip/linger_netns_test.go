//go:build linux

package vip_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/vip"
	"github.com/vishvananda/netlink"
)

// A release can interrupt a takeover before the kernel has joined the addresses' groups. If the node
// then takes the addresses again, they must still be reachable after the linger has ended.
func TestNetnsIPv6AddressesServeAfterAnInterruptedTakeover(t *testing.T) {
	const addresses = 32
	for name, interruptions := range map[string]int{"once": 1, "twice": 2} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			link, err := netlink.LinkByName("v0")
			l.must(err)
			server, err := net.Listen("tcp6", "[::]:0")
			l.must(err)
			defer func() { _ = server.Close() }()
			port := server.Addr().(*net.TCPAddr).AddrPort().Port()

			var ips []netip.Addr
			var take, interrupted []vip.Change
			for i := range addresses {
				ip := netip.AddrFrom16([16]byte{0: 0xfd, 13: 5, 15: byte(1 + i)})
				add := vip.Change{Kind: vip.AddAddress, Link: link.Attrs().Index, Address: vip.KernelAddress{Prefix: netip.PrefixFrom(ip, 128), NoDAD: true}}
				del := add
				del.Kind = vip.DeleteAddress
				// In one request, the deletion comes before the kernel's worker has run.
				ips, take, interrupted = append(ips, ip), append(take, add), append(interrupted, add, del)
			}
			host, err := vip.OpenHost()
			l.must(err)
			for range interruptions {
				if errs := host.Change(interrupted); errs != nil {
					t.Error(errs)
				}
			}
			if errs := host.Change(take); errs != nil {
				t.Error(errs)
			}
			for _, ip := range ips {
				<-l.answer(ip)
			}
			host.Close() // ends the linger, as a minute or a restart does

			l.atPeer(func() {
				for _, ip := range ips {
					conn, err := net.DialTimeout("tcp6", netip.AddrPortFrom(ip, port).String(), 5*time.Second)
					l.must(err)
					l.must(conn.Close())
				}
			})
		})
	}
}
