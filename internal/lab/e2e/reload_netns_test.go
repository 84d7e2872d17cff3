package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestReloadRefusesAnAddressOfAnotherMachine: a typing error in a file does not take the address of
// another machine.
func TestReloadRefusesAnAddressOfAnotherMachine(t *testing.T) {
	c := newCluster(t, setup{nodes: 1})
	n := c.Nodes[0]
	file := func(addresses ...string) string {
		return "vrrp_instance VI {\n    interface eth0\n    virtual_router_id 51\n    virtual_ipaddress {\n" +
			strings.Join(addresses, "\n") + "\n    }\n}\n"
	}
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", file(vip4.String())))
	must(t, c.Found(bounded(t, 60*time.Second)))
	taken := c.Lab.VIP4(102)
	other := c.Lab.Client(0)
	must(t, other.AddAddr(taken))
	get[string](t)(n.WriteFile("raftvip.conf", file(vip4.String(), taken.String())))
	fails(t, n, 1, []string{"already on another machine", other.MAC(netlab.Front).String()}, "reload")
	if vips := get[[]api.VIP](t)(vipList(t, n)); len(vips) != 1 {
		t.Errorf("a refused reload changed the addresses: %+v", vips)
	}
	must(t, other.DelAddr(taken))
	run(t, n, "reload")
	must(t, c.WaitHeldBy(bounded(t, 10*time.Second), n, taken))
}

// TestReloadWithAMissingInterface: the last eligible node refuses such a file. On another node the
// interface is a fault, and the rest of the file applies.
func TestReloadWithAMissingInterface(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	write := func(n *Node, lines, addresses string) {
		t.Helper()
		text := fmt.Sprintf("vrrp_instance v {\n %s\n virtual_router_id 51\n virtual_ipaddress {\n %v/24\n%s }\n}\n", lines, vip4, addresses)
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", text))
	}
	for _, n := range c.Nodes {
		write(n, "interface eth0", "")
	}
	must(t, c.Found(bounded(t, 60*time.Second)))
	o := owner(t, c, nil)
	other := c.Others(o)[0]

	const tracks = "interface eth0\n track_interface { nosuch0 }"
	run(t, o, "drain", other.Name)
	for _, unfit := range []string{"interface nosuch0", tracks} {
		write(o, unfit, "")
		fails(t, o, 9, []string{"loading this file (", "nosuch0", "would silence all addresses: no other node can own them"}, "reload")
	}
	owner(t, c, o)
	run(t, o, "undrain", other.Name)

	write(other, tracks, "10.99.0.101/24\n")
	out := run(t, other, "reload", "--force")
	for _, says := range []string{"track_interface nosuch0: no such interface", "until then this node does not own", "address 10.99.0.101/24 added"} {
		if !strings.Contains(out, says) {
			t.Errorf("reload does not say %q: %s", says, out)
		}
	}
	must(t, c.WaitHeldBy(bounded(t, 10*time.Second), o, c.Lab.VIP4(101)))
	owner(t, c, o, func(st api.Status) error {
		for _, m := range st.Nodes {
			if m.Name == other.Name && (m.Eligible || !strings.Contains(m.Why, "nosuch0")) {
				return fmt.Errorf("%+v", m)
			}
		}
		return nil
	})
}
