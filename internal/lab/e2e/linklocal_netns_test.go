package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestSameLinkLocalAddressOnSeveralLANs: fe80::1 is another address on each link, and the router of two
// networks has both.
func TestSameLinkLocalAddressOnSeveralLANs(t *testing.T) {
	gateway := netip.MustParseAddr("fe80::1")
	c := newCluster(t, setup{nodes: 3, peerNetwork: true, vips: []netip.Addr{vip4, gateway}})
	lan := func(name, dev, more string) string {
		return fmt.Sprintf("vrrp_instance %s {\n interface %s\n virtual_ipaddress {\n fe80::1/64\n %s\n }\n}\n", name, dev, more)
	}
	write := func(first string) {
		for _, n := range c.Nodes {
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", first+lan("front", "eth0", "")+lan("back", "eth1", "")+
				fmt.Sprintf("vrrp_instance v4 {\n interface eth0\n virtual_ipaddress {\n %v/24\n }\n}\n", vip4)))
		}
	}
	write("")
	must(t, c.Found(bounded(t, 60*time.Second)))
	o := owner(t, c, nil)
	both := func(n *Node, want int) {
		t.Helper()
		netlab.MustWait(t, 10*time.Second, fmt.Sprintf("%d gateways on %s", want, n.Name), func() error {
			all, err := n.Host.Addrs()
			found := 0
			for _, a := range all {
				if a.Addr().WithZone("") == gateway {
					found++
				}
			}
			if err == nil && found != want {
				err = fmt.Errorf("%d: %v", found, all)
			}
			return err
		})
	}
	both(o, 2)
	next := c.Others(o)[0]
	run(t, o, "transfer", next.Name)
	owner(t, c, next)
	both(next, 2)
	both(o, 0)
	if out := run(t, next, "status"); strings.Contains(out, "drift") {
		t.Errorf("the file differs from the cluster: %s", out)
	}

	// Each LAN may have a router of its own.
	write("raft {\n ownership separate\n}\n")
	for _, n := range c.Nodes {
		run(t, n, "reload")
	}
	get[map[string]*Node](t)(c.WaitOwners(bounded(t, 20*time.Second), 3, map[string]string{"front": "", "back": "", "v4": ""}))
	run(t, o, "transfer", "-g", "front", o.Name)
	run(t, o, "transfer", "-g", "back", next.Name)
	both(o, 1)
	both(next, 1)
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 10*time.Second), gateway, o.Host)) // in front
	run(t, o, "transfer", "-g", "back", o.Name)
	both(o, 2)
	both(next, 0)
}
