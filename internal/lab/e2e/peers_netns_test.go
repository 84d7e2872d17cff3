package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// newPeers gives every node a file with peers, a shared secret and the address;
// nothing runs yet.
func newPeers(t *testing.T) *Cluster {
	t.Helper()
	c := newCluster(t, setup{nodes: 3})
	secret := pki.NewSecret()
	var peers []string
	for _, n := range c.Nodes {
		peers = append(peers, n.Host.Addr4(netlab.Front).String())
	}
	for _, n := range c.Nodes {
		must(t, os.MkdirAll(n.Dir, 0o700))
		file := filepath.Join(n.Dir, "secret")
		must(t, pki.WriteSecretFile(file, secret))
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(
			"raft {\n node_id %s\n peers %s\n secret_file %s\n}\nvrrp_instance v {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n %v/24\n }\n}\n",
			n.Name, strings.Join(peers, " "), file, vip4)))
	}
	return c
}

func startAll(t *testing.T, c *Cluster, order ...int) {
	t.Helper()
	for _, i := range order {
		must(t, c.Nodes[i].Start())
	}
	for _, n := range c.Nodes {
		must(t, n.WaitServing(t.Context()))
	}
	must(t, c.WaitFormed(bounded(t, 40*time.Second)))
}

func clusterID(t *testing.T, c *Cluster) string {
	t.Helper()
	id := status(t, c.Nodes[0]).Cluster.ID
	for _, n := range c.Nodes {
		if got := status(t, n).Cluster.ID; got != id || got == "" {
			t.Errorf("%s is in cluster %q, %s in %q", c.Nodes[0].Name, id, n.Name, got)
		}
	}
	return id
}

// TestPeersKeywordBootstrapsACluster: three daemons and no command make one cluster, which outlives a
// restart of each and of all.
func TestPeersKeywordBootstrapsACluster(t *testing.T) {
	c := newPeers(t)
	startAll(t, c, 2, 0, 1)
	owner(t, c, nil)
	id := clusterID(t, c)
	for _, n := range c.Nodes {
		_, err := n.Stop()
		must(t, err)
		must(t, n.Start())
		must(t, n.WaitServing(t.Context()))
		must(t, c.WaitFormed(bounded(t, 20*time.Second)))
	}
	o := owner(t, c, nil)
	moves := get[[]api.Move](t)(o.History(t.Context()))
	for _, n := range c.Nodes {
		must(t, n.Kill()) // as when the power fails
	}
	startAll(t, c, 1, 2, 0)
	o = owner(t, c, nil)
	if got := clusterID(t, c); got != id {
		t.Errorf("cluster %s has become %s", id, got)
	}
	// The owner of before may be elected again, which is an entry too.
	netlab.MustWait(t, 10*time.Second, "the history of before, and the owner after it, on all nodes", func() error {
		now := get[[]api.Move](t)(o.History(t.Context()))
		if len(now) <= len(moves) || !slices.Equal(now[:len(moves)], moves) ||
			!slices.ContainsFunc(now[len(moves):], func(m api.Move) bool { return m.To == o.Name }) {
			return fmt.Errorf("%+v after %+v", now, moves)
		}
		for _, n := range c.Others(o) {
			if there := get[[]api.Move](t)(n.History(t.Context())); !slices.Equal(there, now) {
				return fmt.Errorf("%s has %+v, the owner %+v", n.Name, there, now)
			}
		}
		return nil
	})
}

// TestPeerWithALostDataDirectoryReplacesItself: such a node is another node of the same name, and takes
// the place of the one it was.
func TestPeerWithALostDataDirectoryReplacesItself(t *testing.T) {
	c := newPeers(t)
	startAll(t, c, 0, 1, 2)
	o := owner(t, c, nil)
	lost := c.Others(o)[0]
	before := status(t, lost)
	must(t, lost.Kill())
	must(t, os.RemoveAll(lost.DataDir))
	must(t, lost.Start())
	must(t, lost.WaitServing(t.Context()))
	must(t, c.WaitFormed(bounded(t, 40*time.Second)))
	owner(t, c, o)
	after := status(t, lost)
	if after.Node.ID == before.Node.ID || after.Cluster.ID != before.Cluster.ID {
		t.Errorf("node %s of cluster %s came back as %s of %s", before.Node.ID, before.Cluster.ID, after.Node.ID, after.Cluster.ID)
	}
	for _, n := range c.Nodes {
		st := status(t, n)
		if len(st.Nodes) != 3 || st.Cluster.Voters != 3 {
			t.Errorf("%s sees %d nodes, %d voters", n.Name, len(st.Nodes), st.Cluster.Voters)
		}
		for _, o := range st.Nodes {
			if o.ID == before.Node.ID {
				t.Errorf("%s still knows %s", n.Name, o.ID)
			}
		}
	}
	run(t, o, "transfer", lost.Name)
	owner(t, c, lost)
}

// TestNodeWithALostLogDoesNotRejoin: a node without its log may have voted and must not come back.
func TestNodeWithALostLogDoesNotRejoin(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	o := owner(t, c, nil)
	n := c.Others(o)[0]
	_, err := n.Stop()
	must(t, err)
	must(t, os.RemoveAll(filepath.Join(n.DataDir, "raft")))
	must(t, n.Start())
	ends(t, n, "the Raft log is missing or damaged", n.DataDir, "--replace")
	owner(t, c, o)

	// What the hint says works.
	must(t, os.RemoveAll(n.DataDir))
	var token api.Token
	must(t, o.JSON(t.Context(), &token, "token", "create"))
	must(t, n.Join(bounded(t, 20*time.Second), get[Ticket](t)(TicketFrom(token.Join)), "--replace"))
	must(t, n.Start())
	must(t, c.WaitFormed(bounded(t, 20*time.Second)))
	owner(t, c, o)
}

// TestNodeRejoinsWithANewIPAddress: a node is known by its identity, not by its address.
func TestNodeRejoinsWithANewIPAddress(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	o := owner(t, c, nil)
	n := c.Others(o)[0]
	_, err := n.Stop()
	must(t, err)
	now := netip.MustParseAddr("10.99.0.63")
	exec1(t, n.Host, "ip", "address", "del", n.Host.Addr4(netlab.Front).String()+"/24", "dev", "eth0")
	exec1(t, n.Host, "ip", "address", "add", now.String()+"/24", "dev", "eth0")
	must(t, n.Start())
	must(t, n.WaitServing(t.Context()))
	_, err = c.WaitAgreed(bounded(t, 20*time.Second), o.Name, func(st api.Status) error {
		for _, m := range st.Nodes {
			if m.Name == n.Name && (m.Address != now.String()+":7355" || !m.Alive || m.Role != "voter") {
				return fmt.Errorf("%+v", m)
			}
		}
		if len(st.Nodes) != 3 {
			return fmt.Errorf("%d nodes", len(st.Nodes))
		}
		return nil
	})
	must(t, err)
	netlab.MustWait(t, 10*time.Second, "a move to the node that has moved", func() error {
		_, err := o.Must(t.Context(), "transfer", n.Name)
		return err
	})
	owner(t, c, n)
}

// TestNodeRejoinsWithANewIPAddressAndAStaleMemberList: a node starts with the state of its last snapshot, in
// which another member is at the leader's address. Its own address is new, so that nobody finds
// it: it must find them.
func TestNodeRejoinsWithANewIPAddressAndAStaleMemberList(t *testing.T) {
	c := newCluster(t, setup{nodes: 5})
	must(t, c.Found(bounded(t, 60*time.Second), "--vip", vip4.String()+"/24@eth0", "--token-uses", "4"))
	n, other, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	for _, gone := range c.Nodes[2:] {
		must(t, gone.Kill())
	}
	isLost(t, n)
	run(t, n, "recover", "--i-know", n.Name+","+other.Name) // begins with a snapshot
	c.Nodes = c.Nodes[:3]
	comes := func(again *Node) {
		t.Helper()
		must(t, os.RemoveAll(again.DataDir))
		ticket := get[Ticket](t)(TicketFrom(run(t, n, "token", "create")))
		must(t, again.Join(bounded(t, 40*time.Second), ticket, "--replace"))
		must(t, again.Start())
		must(t, c.WaitFormed(bounded(t, 60*time.Second)))
	}
	comes(third)
	must(t, other.Kill())
	comes(other)
	run(t, n, "transfer", other.Name)
	_, err := n.Stop()
	must(t, err)
	exec1(t, n.Host, "sh", "-c", "ip -4 address flush dev eth0 scope global; ip address add 10.99.0.63/24 dev eth0")
	must(t, n.Start())
	must(t, c.WaitFormed(bounded(t, 30*time.Second)))
}
