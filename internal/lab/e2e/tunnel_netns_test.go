package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// tunnel joins two hosts by devices named tun0, which have no Ethernet header. The hosts get the
// addresses 1 and 2 of 10.77.0.0/24 and fd77::/64.
func tunnel(t *testing.T, a, b *netlab.Host) {
	t.Helper()
	var relays sync.WaitGroup
	t.Cleanup(relays.Wait)
	var ends [2]*os.File
	for i, h := range []*netlab.Host{a, b} {
		dev := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: "tun0"}, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1}
		must(t, h.Do(func() error { return netlink.LinkAdd(dev) }))
		ends[i] = dev.Fds[0]
		t.Cleanup(func() { ends[i].Close() })
		exec1(t, h, "sh", "-ec", fmt.Sprintf("ip link set tun0 up; ip address add 10.77.0.%d/24 dev tun0; ip address add fd77::%[1]d/64 dev tun0 nodad", i+1))
	}
	for i := range ends {
		// The wrappers make Copy move one packet at a time. It ends when a device is closed.
		relays.Go(func() { _, _ = io.Copy(struct{ io.Writer }{ends[i]}, struct{ io.Reader }{ends[1-i]}) })
	}
}

// TestAddressOnATunnel: a node serves addresses on a tun device, and when it freezes, none of its
// addresses answers there.
func TestAddressOnATunnel(t *testing.T) {
	binary(t)
	t.Parallel()
	for _, guard := range []string{"bpf", "nft"} {
		t.Run(guard, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 1})
			n, client := c.Nodes[0], c.Lab.Client(0)
			tunnel(t, n.Host, client)
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", "raft {\nguard "+guard+"\n}\n"))
			must(t, c.Found(bounded(t, 30*time.Second), "--vip", vip4.String()+"/24@eth0", "--vip", "10.77.0.100/24@tun0", "--vip", "fd77::100/64@tun0"))
			exec1(t, client, "ip", "route", "add", vip4.String(), "dev", "tun0")
			serveOn(t, n, "")
			await := func(address string, want bool) {
				t.Helper()
				netlab.MustWait(t, 15*time.Second, fmt.Sprint(address, " to answer: ", want), func() error {
					return client.Do(func() error {
						conn, err := net.DialTimeout("tcp", net.JoinHostPort(address, "80"), 500*time.Millisecond)
						if err == nil {
							conn.Close()
						}
						if (err == nil) != want {
							return fmt.Errorf("connect: %v", err)
						}
						return nil
					})
				})
			}
			virtual := []string{"10.77.0.100", "fd77::100", vip4.String()}
			for _, a := range virtual {
				await(a, true)
			}
			must(t, n.Daemon().Stop())
			for _, a := range virtual {
				await(a, false)
				if !get[bool](t)(n.Host.Has(netip.MustParseAddr(a))) {
					t.Errorf("%s is silent only because it has expired", a)
				}
			}
			await("10.77.0.1", true)
		})
	}
}

// TestPathMTUBlackHole: the path drops packets above 1400 bytes and sends no ICMP.
func TestPathMTUBlackHole(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	for _, n := range c.Nodes {
		exec1(t, n.Host, "ip", "link", "set", "eth0", "gso_max_segs", "1") // a veth would pass segments unsplit
		block(t, n, "iif eth0 meta length > 1400 drop")
	}
	must(t, c.Found(bounded(t, 30*time.Second), "--vip", vip4.String()+"/24@eth0"))
	n1, n2 := c.Nodes[0], c.Nodes[1]
	says(t, n1, expectation{findings: []doctor.Finding{
		{Check: doctor.CheckMTU, Node: n1.Name, Peer: n2.Name, Result: doctor.Warn, Seen: "the path MTU is about 1400"},
		{Check: doctor.CheckTCP, Node: n1.Name, Peer: n2.Name, Result: doctor.OK},
	}})
}
