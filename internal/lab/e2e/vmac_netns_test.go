package e2e

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestOnlyTheOwnerUsesTheVirtualMAC: the owner answers at the virtual MAC address, whoever it is, and no frame of
// it comes from anybody else, whatever becomes of a daemon. Nothing of it is left.
func TestOnlyTheOwnerUsesTheVirtualMAC(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	mac := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
	for i, n := range c.Nodes {
		guard := []string{"auto", "nft", "nft"}[i]
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(
			"raft {\n guard %s\n}\nvrrp_instance V {\n interface eth0\n virtual_router_id 51\n use_vmac\n virtual_ipaddress {\n  %v/24\n }\n virtual_ipaddress_excluded {\n  fd00:99::100/64\n }\n}\n", guard, vip4)))
	}
	const settings = "cat /proc/sys/net/ipv4/conf/eth0/arp_*"
	before := exec1(t, c.Nodes[0].Host, "sh", "-c", settings)
	arrivals := get[*netlab.Arrivals](t)(c.Lab.StartArrivals(mac))
	client := get[*netlab.Client](t)(c.Lab.Client(0).StartClient(netlab.ClientOptions{VIP: vip4}))
	must(t, c.Found(bounded(t, 60*time.Second)))

	var owners []string
	// follow waits until another node than the old owner answers, and the switch has learned
	// the virtual MAC address at its port alone. The client has never seen another one.
	follow := func(old *Node) (owner *Node) {
		t.Helper()
		netlab.MustWait(t, 20*time.Second, "a new owner", func() error {
			at, err := c.Lab.LearnedAt(mac)
			ago, answered := client.Answering()
			i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != old && n.Host == at })
			if err != nil || !answered || ago > 50*time.Millisecond || i < 0 {
				return errors.Join(err, fmt.Errorf("last answer %v ago, %v is learned at %v", ago, mac, at))
			}
			owner = c.Nodes[i]
			owners = append(owners, at.Name())
			return nil
		})
		for _, a := range []string{vip4.String(), "fd00:99::100"} {
			neighbour := exec1(t, c.Lab.Client(0), "bash", "-c", "(</dev/tcp/"+a+"/9) 2>/dev/null; ip neigh show "+a)
			if !strings.Contains(neighbour, mac.String()) {
				t.Errorf("the client's neighbour is %s", neighbour)
			}
		}
		return owner
	}
	// alone waits until no other node has the interface switched on.
	alone := func(owner *Node) {
		t.Helper()
		netlab.MustWait(t, 10*time.Second, "the interface is on at "+owner.Name+" alone", func() error {
			for _, n := range c.Nodes {
				if link := exec1(t, n.Host, "ip", "-o", "link", "show", "vrrp.51"); strings.Contains(link, ",UP") != (n == owner) {
					return fmt.Errorf("%s: %s", n.Name, link)
				}
			}
			return nil
		})
	}

	owner := follow(nil)
	alone(owner)
	run(t, owner, "transfer", c.Others(owner)[0].Name)
	frozen := follow(owner)
	must(t, frozen.Daemon().Signal(syscall.SIGSTOP))
	owner = follow(frozen)
	// Its kernel would tell everybody of an address that nobody guards.
	exec1(t, frozen.Host, "ip", "address", "add", "192.0.2.1/24", "dev", "vrrp.51")
	exec1(t, frozen.Host, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/vrrp.51/arp_notify && ip link set vrrp.51 down && ip link set vrrp.51 up")
	must(t, frozen.Daemon().Signal(syscall.SIGCONT))
	must(t, c.WaitFormed(bounded(t, 20*time.Second)))
	alone(owner)

	must(t, owner.Kill())
	follow(owner)
	if out := run(t, owner, "cleanup"); !strings.Contains(out, "removed interface vrrp.51") {
		t.Errorf("cleanup: %s", out)
	}
	if from := get[[]string](t)(arrivals.Hosts()); !slices.Equal(from, owners) {
		t.Errorf("frames of the virtual MAC address came from %v, the owners were %v", from, owners)
	}
	get[time.Duration](t)(frozen.Stop())
	for _, n := range []*Node{owner, frozen} {
		if left := exec1(t, n.Host, "ip", "-o", "link", "show", "type", "macvlan"); left != "" {
			t.Errorf("left on %s: %s", n.Name, left)
		}
		if now := exec1(t, n.Host, "sh", "-c", settings); now != before {
			t.Errorf("%s: arp_* of eth0 are %q, were %q", n.Name, now, before)
		}
	}
}

// TestLinesMayNameTheInstancesOwnVMAC: the interface is down on a standby, which must not keep that node from owning.
func TestLinesMayNameTheInstancesOwnVMAC(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	for _, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("global_defs {\n dynamic_interfaces\n}\n"+
			"vrrp_instance V {\n interface eth0\n virtual_router_id 51\n use_vmac vrrp.51\n virtual_ipaddress {\n  %v/24 dev vrrp.51\n }\n"+
			" virtual_routes {\n  198.51.100.0/24 dev vrrp.51\n  203.0.113.0/24 via 10.99.0.254 dev vrrp.51\n"+
			"  192.0.2.0/24 via 10.98.0.1 dev vrrp.51 onlink\n }\n}\n", vip4)))
	}
	must(t, c.Found(bounded(t, 60*time.Second)))
	for _, owner := range []*Node{c.Nodes[0], c.Nodes[1], c.Nodes[0]} {
		run(t, owner, "transfer", owner.Name)
		netlab.MustWait(t, 10*time.Second, "the address and the routes on "+owner.Name+" alone", func() error {
			for _, n := range c.Nodes {
				has := exec1(t, n.Host, "sh", "-c", "ip -4 -o address show dev vrrp.51; ip route")
				for _, item := range []string{"inet " + vip4.String(), "198.51.100.0/24 dev vrrp.51", "203.0.113.0/24 via", "192.0.2.0/24 via"} {
					if strings.Contains(has, item) != (n == owner) {
						return fmt.Errorf("%s has: %s", n.Name, has)
					}
				}
			}
			return nil
		})
	}
}
