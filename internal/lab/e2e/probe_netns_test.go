package e2e

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestLoadBalancerProbePassesOnlyOnTheOwner: a load balancer sees one node pass, the owner, whatever becomes of the one
// before: moved on purpose, killed, frozen or cut off. The address is on the loopback, as behind a
// load balancer that leaves packets as they are.
func TestLoadBalancerProbePassesOnlyOnTheOwner(t *testing.T) {
	t.Parallel()
	for _, guard := range []string{"auto", "nft"} {
		t.Run(guard, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 3})
			for _, n := range c.Nodes {
				n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`raft {
    guard %s
    heartbeat_timeout 1s     # a busy machine moves nothing
}
probe lb {
    listen 0.0.0.0:61000
}
vrrp_instance V {
    interface eth0
    virtual_ipaddress {
        %s/32 dev lo announce probe lb
    }
}
`, guard, vip4)))
			}
			must(t, c.Found(bounded(t, time.Minute)))
			var hosts []*netlab.Host
			for _, n := range c.Nodes {
				hosts = append(hosts, n.Host)
			}
			// More often than any load balancer, to see two nodes pass for a short time too.
			lb := c.Lab.Client(0).StartBalancer(netlab.BalancerOptions{Hosts: hosts, Port: 61000, Interval: 20 * time.Millisecond})
			defer func() {
				lb.Stop()
				if err := netlab.CheckHolds(lb.Holds()).Err(); err != nil {
					t.Errorf("two nodes passed at once: %v", err)
				}
			}()
			// passes waits until of all nodes this one passes alone.
			passes := func(n *Node) {
				t.Helper()
				netlab.MustWait(t, 20*time.Second, n.Name+" to pass alone", func() error {
					for name, err := range lb.Next() {
						if (err == nil) != (name == n.Host.Name()) {
							return fmt.Errorf("%s: %v", name, err)
						}
					}
					return nil
				})
			}
			// refuses waits until a node's port is closed, and not silent.
			refuses := func(n *Node) {
				t.Helper()
				netlab.MustWait(t, 10*time.Second, n.Name+" to refuse", func() error {
					if err := lb.Next()[n.Host.Name()]; !errors.Is(err, syscall.ECONNREFUSED) {
						return fmt.Errorf("it does not: %v", err)
					}
					return nil
				})
			}
			first := owner(t, c, nil)
			passes(first)

			run(t, first, "transfer")
			second := nextOwner(t, c, first)
			passes(second)
			refuses(first)

			must(t, second.Kill())
			third := nextOwner(t, c, second)
			passes(third)
			refuses(second)
			must(t, second.Start())
			must(t, c.WaitFormed(bounded(t, time.Minute)))

			must(t, third.Daemon().Stop())
			fourth := taker(t, c, c.Others(third))
			passes(fourth)
			must(t, third.Daemon().Cont())
			must(t, c.WaitFormed(bounded(t, time.Minute)))

			// The load balancer still reaches the old owner, and so do clients.
			others := c.Others(fourth)
			must(t, c.Lab.Split([]*netlab.Host{fourth.Host}, []*netlab.Host{others[0].Host, others[1].Host}))
			passes(taker(t, c, others))
		})
	}
}

// taker waits until one of these nodes answers for the address, whatever the others' daemons do.
func taker(t *testing.T, c *Cluster, some []*Node) *Node {
	t.Helper()
	var hosts []*netlab.Host
	for _, n := range some {
		hosts = append(hosts, n.Host)
	}
	h := get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 20*time.Second), vip4, hosts...))
	return c.Node(h.Name())
}

// TestProbeFollowsItsInstance: a reload moves an instance between two groups with different owners,
// and its port never passes on both.
func TestProbeFollowsItsInstance(t *testing.T) {
	c := newCluster(t, setup{nodes: 2, vips: groupVIPs[:3], interval: 10 * time.Millisecond})
	write := func(with int) {
		for k, n := range c.Nodes {
			file := strings.NewReplacer(
				"raft {\n", "raft {\nheartbeat_timeout 1s\n",
				"vrrp_instance c {\n", "vrrp_instance c {\nannounce probe lb\n",
			).Replace(separateFile("separate", 150-50*k, 100+50*k, 100))
			file += fmt.Sprintf("probe lb {\nlisten 0.0.0.0:61000\n}\nvrrp_sync_group %[1]c {\ngroup {\n%[1]c\nc\n}\n}\n", 'a'+with)
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", file))
		}
	}
	write(0)
	must(t, c.Begin(bounded(t, time.Minute)))
	get[map[string]*Node](t)(c.WaitOwners(bounded(t, time.Minute), 2, map[string]string{"a": c.Nodes[0].Name, "b": c.Nodes[1].Name}))
	lb := c.Lab.Client(0).StartBalancer(netlab.BalancerOptions{Hosts: c.Lab.Nodes(), Port: 61000, Interval: 5 * time.Millisecond})
	for _, with := range []int{1, 0, 1, 0} {
		write(with)
		run(t, c.Nodes[with], "reload")
		netlab.MustWait(t, 20*time.Second, "the new owner to pass alone", func() error {
			if got := lb.Next(); got[c.Nodes[with].Name] != nil || got[c.Nodes[1-with].Name] == nil {
				return fmt.Errorf("%v", got)
			}
			return nil
		})
		run(t, c.Nodes[1-with], "reload")
	}
	lb.Stop()
	if err := netlab.CheckHolds(lb.Holds()).Err(); err != nil {
		t.Errorf("two nodes passed at once: %v", err)
	}
}
