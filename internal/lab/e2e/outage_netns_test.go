package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFaultyInstanceIsLeftOutIfNoNodeIsHealthy: where all instances have one owner, a fault of one takes all to a node without; and
// where each node has a fault, what has none there is owned all the same.
func TestFaultyInstanceIsLeftOutIfNoNodeIsHealthy(t *testing.T) {
	second := netip.MustParseAddr("10.99.0.101")
	c := newCluster(t, setup{nodes: 2, vips: []netip.Addr{vip4, second}})
	a, b := Instance{Name: "A", VRID: 51, VIPs: []netip.Addr{vip4}}, Instance{Name: "B", VRID: 52, VIPs: []netip.Addr{second}}
	link := func(n *Node, name, state string) { t.Helper(); exec1(t, n.Host, "ip", "link", "set", name, state) }
	for _, in := range []*Instance{&a, &b} {
		in.Priority, in.More = 100, []string{"track_interface {", "up" + in.Name, "}"}
		for _, n := range c.Nodes {
			exec1(t, n.Host, "ip", "link", "add", "up"+in.Name, "type", "veth", "peer", "name", "peer"+in.Name)
			link(n, "peer"+in.Name, "up")
			link(n, "up"+in.Name, "up")
		}
	}
	configureAll(t, c, a, b)
	must(t, c.Found(bounded(t, 60*time.Second)))
	x, y := c.Nodes[0], c.Nodes[1]
	owner(t, c, x)
	held := func(n *Node, ip netip.Addr) { t.Helper(); must(t, c.WaitHeldBy(bounded(t, 10*time.Second), n, ip)) }

	link(x, "upB", "down")
	owner(t, c, y)
	held(y, vip4)
	held(y, second)

	// x can own A, y can own B: the better one owns what it can.
	link(y, "upA", "down")
	owner(t, c, x)
	netlab.MustWait(t, 10*time.Second, "the address of the other instance to be off", func() error {
		names, err := c.Holders(second)
		if err == nil && len(names) > 0 {
			err = fmt.Errorf("it is on %v", names)
		}
		return err
	})
	if r, err := x.Run(t.Context(), "status"); err != nil || r.Code == 0 || !strings.Contains(r.Stdout, "n1 is the owner, but 1 of 2 addresses do not answer: instance B: interface upB is down") {
		t.Errorf("status does not tell: %v, %v", r, err)
	}

	link(x, "upB", "up")
	owner(t, c, x)
	held(x, vip4)
	held(x, second)
}
