package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// at are further addresses of the hosts on the first network.
func at(i int) string { return fmt.Sprintf("10.99.0.%d", 61+i) }

// readdress takes the host's own addresses off eth0 and puts another one there.
func readdress(t *testing.T, h *netlab.Host, address string) {
	t.Helper()
	exec1(t, h, "ip", "address", "flush", "dev", "eth0", "scope", "global")
	exec1(t, h, "ip", "address", "add", address+"/24", "dev", "eth0")
}

// reachedAt waits until all members are listed at these addresses, by node, and vote.
func reachedAt(t *testing.T, c *Cluster, want map[string]string) {
	t.Helper()
	_, err := c.WaitAgreed(bounded(t, 60*time.Second), "", func(st api.Status) error {
		if len(st.Nodes) != len(c.Nodes) {
			return fmt.Errorf("%d nodes", len(st.Nodes))
		}
		for _, m := range st.Nodes {
			if m.Address != want[m.Name]+":7355" || !m.Alive || m.Role != "voter" {
				return fmt.Errorf("%s is at %s, not %s (alive %v, %s)", m.Name, m.Address, want[m.Name], m.Alive, m.Role)
			}
		}
		return nil
	})
	must(t, err)
}

// TestNodesAreRenumbered: the daemons run while every node gets another address, one after
// the other. The old one is deprecated first, as at the end of a lease of DHCP or of a
// prefix, and then goes; a temporary one beside it is never given to others.
func TestNodesAreRenumbered(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	want := make(map[string]string)
	for _, n := range c.Nodes {
		want[n.Name] = n.Host.Addr4(netlab.Front).String()
	}
	for i, n := range c.Nodes {
		exec1(t, n.Host, "sysctl", "-qw", "net.ipv4.conf.eth0.promote_secondaries=1") // as systemd has it
		exec1(t, n.Host, "ip", "address", "add", at(i)+"/24", "dev", "eth0")
		exec1(t, n.Host, "ip", "address", "change", want[n.Name]+"/24", "dev", "eth0", "valid_lft", "60", "preferred_lft", "0")
		want[n.Name] = at(i)
		reachedAt(t, c, want)
		exec1(t, n.Host, "ip", "address", "del", n.Host.Addr4(netlab.Front).String()+"/24", "dev", "eth0")
		reachedAt(t, c, want)
	}
	o := owner(t, c, nil)
	next := c.Others(o)[0]
	netlab.MustWait(t, 20*time.Second, "a move among nodes that have moved", func() error {
		_, err := o.Must(t.Context(), "transfer", next.Name)
		return err
	})
	owner(t, c, next)
}

// TestAllRenumberedAtOnce: all nodes that run lose their addresses within a moment, and no
// two of them know where the other one is.
func TestAllRenumberedAtOnce(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	want := make(map[string]string)
	for i, n := range c.Nodes {
		want[n.Name] = at(i)
		readdress(t, n.Host, at(i))
	}
	run(t, c.Nodes[0], "node", "peers", at(0), at(1), at(2))
	reachedAt(t, c, want)
}
