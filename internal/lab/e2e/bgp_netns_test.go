package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// elsewhere is the address of tests in which a router stands before the nodes.
var elsewhere = netip.MustParseAddr("192.0.2.50")

// TestBGPRoutesClientsToTheOwner: a client behind a router reaches the owner, whoever that is; its routes come from
// raftvip-bgp, or from a FRR that each node runs by itself.
func TestBGPRoutesClientsToTheOwner(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	t.Parallel()
	t.Run("raftvip-bgp", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 3, rivals: 1, vips: []netip.Addr{elsewhere}, unprobed: true})
		must(t, BuildDriver(t.Context(), c.binary, "raftvip-bgp"))
		router := c.Lab.Node(3)
		followsOwner(t, c, router, func(*Node) string {
			return fmt.Sprintf(`bgp tor {
    local_as 65001
    hold_time 60s
    neighbor %v { remote_as 65000 }
}
vrrp_instance V {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        %v/32 dev lo announce bgp tor
    }
}
`, router.Addr4(netlab.Front), elsewhere)
		})
	})
	t.Run("FRR", func(t *testing.T) {
		c := newCluster(t, setup{nodes: 3, rivals: 1, vips: []netip.Addr{elsewhere}, unprobed: true})
		router := c.Lab.Node(3)
		page := string(get[[]byte](t)(os.ReadFile("../../../docs/cloud/bgp.md")))
		example := func(tag string) string {
			_, text, _ := strings.Cut(page, "```"+tag+"\n")
			text, _, found := strings.Cut(text, "```\n")
			if !found {
				t.Fatalf("docs/cloud/bgp.md has no example %s", tag)
			}
			return strings.ReplaceAll(text, "10.0.0.1", router.Addr4(netlab.Front).String())
		}
		followsOwner(t, c, router, func(n *Node) string {
			_, err := c.Lab.StartFRR(n.Host, "bgpd", example("frr-node"))
			must(t, err)
			return example("conf-node")
		})
	})
}

// followsOwner forms a cluster with a file for each node, and has the owner move, by plan and not.
func followsOwner(t *testing.T, c *Cluster, router *netlab.Host, file func(*Node) string) {
	t.Helper()
	client := c.Lab.Client(0)
	exec1(t, router, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	exec1(t, client, "ip", "route", "add", elsewhere.String(), "via", router.Addr4(netlab.Front).String())
	_, err := c.Lab.StartFRR(router, "bgpd", `router bgp 65000
 no bgp ebgp-requires-policy
 neighbor lb peer-group
 neighbor lb remote-as 65001
 bgp listen range 10.99.0.0/24 peer-group lb
`)
	must(t, err)
	for _, n := range c.Nodes {
		exec1(t, n.Host, "sysctl", "-qw", "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
		exec1(t, n.Host, "ip", "route", "add", elsewhere.String(), "via", router.Addr4(netlab.Front).String())
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", file(n)))
	}
	must(t, c.Found(bounded(t, time.Minute)))
	requests := get[*netlab.Client](t)(client.StartClient(netlab.ClientOptions{VIP: elsewhere}))
	reaches := func(n *Node) {
		t.Helper()
		netlab.MustWait(t, 30*time.Second, "requests to reach "+n.Name, func() error {
			out, err := router.Exec(t.Context(), "ip", "route", "get", elsewhere.String())
			if err == nil && !strings.Contains(out, "via "+n.Host.Addr4(netlab.Front).String()+" ") {
				err = errors.New(out)
			}
			if ago, ok := requests.Answering(); err == nil && (!ok || ago > 50*time.Millisecond) {
				err = fmt.Errorf("not answered for %v", ago)
			}
			return err
		})
	}
	first := get[*Node](t)(c.WaitAgreed(bounded(t, 20*time.Second), "", noMoveDue))
	reaches(first)
	var r api.DrillResult
	must(t, first.JSON(t.Context(), &r, "drill"))
	if len(r.Moves) != 2 || r.Moves[0].To == first.Name || r.Moves[1].To != first.Name {
		t.Errorf("drill: %+v", r)
	}
	reaches(first)
	run(t, first, "transfer")
	second := nextOwner(t, c, first)
	reaches(second)

	// The machine is lost, and its route is still there.
	lost := requests.Mark("loss")
	must(t, c.Lab.Isolate(second.Host))
	must(t, second.Kill())
	reaches(nextOwner(t, c, second))
	t.Logf("requests were not answered for %v", requests.GapSince(lost))
}
