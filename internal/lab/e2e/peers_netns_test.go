package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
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
