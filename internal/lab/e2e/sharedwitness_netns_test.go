package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// witnessed is what the witness says of its clusters, by ID.
func witnessed(t *testing.T, w *Node) map[string]api.WitnessCluster {
	t.Helper()
	var st api.WitnessStatus
	must(t, w.JSON(t.Context(), &st, "witness", "list"))
	out := make(map[string]api.WitnessCluster)
	for _, c := range st.Clusters {
		out[c.Cluster] = c
	}
	return out
}

// votersAre is a condition of Cluster.WaitAgreed.
func votersAre(n int) func(api.Status) error {
	return func(st api.Status) error {
		if st.Cluster.Voters != n || st.Cluster.Reachable > 0 && st.Cluster.Reachable < n {
			return fmt.Errorf("%d vote, %d answer; not %d", st.Cluster.Voters, st.Cluster.Reachable, n)
		}
		return nil
	}
}

// TestSharedWitnessServesTwoPairs: one process without a single capability is the third vote of two pairs.
// Each survives the loss of its owner, also after a restart of the witness, and whatever
// becomes of the other pair.
func TestSharedWitnessServesTwoPairs(t *testing.T) {
	vips := []netip.Addr{vip4, netip.MustParseAddr("10.99.0.101")}
	all := newCluster(t, setup{nodes: 5, names: []string{"a1", "a2", "b1", "b2", "tie"}, vips: vips})
	ctx := bounded(t, 4*time.Minute)
	tie := all.Nodes[4]
	must(t, tie.GiveTo(65534))
	var pairs []*Cluster
	var ids []string
	for i, vip := range vips {
		p := &Cluster{Lab: all.Lab, Nodes: all.Nodes[2*i : 2*i+2], binary: all.binary}
		must(t, p.Begin(ctx, "--vip", vip.String()+"/24@eth0", "--token-uses", "1"))
		get[*Node](t)(p.WaitAgreed(ctx, "", votersAre(2)))
		pairs, ids = append(pairs, p), append(ids, status(t, p.Nodes[0]).Cluster.ID)
	}
	add := func(p *Cluster) {
		t.Helper()
		ticket := get[Ticket](t)(TicketFrom(run(t, p.Nodes[0], "token", "create")))
		run(t, tie, "witness", "add", ticket.Host, "--token", ticket.Token)
	}
	// One is added before the witness runs, one while it does.
	add(pairs[0])
	if got := witnessed(t, tie)[ids[0]]; got.State != api.WitnessStopped {
		t.Errorf("before the start: %+v", got)
	}
	fails(t, tie, 2, []string{"--dscp 64: must be between 0 and 63"}, "witness", "run", "--dscp", "64")
	// At first, the witness's datagrams pass only with its DSCP.
	unblock := block(t, pairs[0].Nodes[0], fmt.Sprintf("ip saddr %v udp sport 7355 ip dscp != 46 drop", tie.Host.Addr4(netlab.Front)))
	must(t, tie.StartWitness("--dscp", "46"))
	netlab.MustWait(t, time.Minute, "the witness's datagrams", func() error {
		nodes := status(t, pairs[0].Nodes[0]).Nodes
		if !slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Name != "a2" && n.HeartbeatPath == "udp" }) {
			return fmt.Errorf("%+v", nodes)
		}
		return nil
	})
	unblock()
	get[*Node](t)(pairs[0].WaitAgreed(ctx, "", votersAre(3)))
	add(pairs[1])
	get[*Node](t)(pairs[1].WaitAgreed(ctx, "", votersAre(3)))
	ticket := get[Ticket](t)(TicketFrom(run(t, pairs[0].Nodes[0], "token", "create")))
	fails(t, tie, 1, []string{"votes in cluster " + ids[0] + " already"}, "witness", "add", ticket.Host, "--token", ticket.Token)

	lose := func(i int) {
		t.Helper()
		p := pairs[i]
		old := get[*Node](t)(p.WaitAgreed(ctx, "", votersAre(3)))
		must(t, old.Kill())
		next := p.Others(old)[0]
		get[*Node](t)(p.WaitAgreed(ctx, next.Name))
		get[*netlab.Host](t)(all.Lab.WaitOwner(ctx, vips[i], next.Host))
		must(t, old.Start())
		get[*Node](t)(p.WaitAgreed(ctx, next.Name, votersAre(3)))
	}
	lose(0)
	lose(1)
	get[time.Duration](t)(tie.Stop())
	must(t, tie.StartWitness())
	lose(0)
	netlab.MustWait(t, 20*time.Second, "the witness to be well", func() error {
		for id, c := range witnessed(t, tie) {
			if c.State != api.WitnessVotes || len(c.Faults) > 0 || c.Name != "tie" && c.Name == "" {
				return fmt.Errorf("%s: %+v", id, c)
			}
		}
		return nil
	})

	// It leaves one while it runs, and the other while it does not.
	run(t, tie, "witness", "remove", ids[0][:6])
	get[*Node](t)(pairs[0].WaitAgreed(ctx, "", votersAre(2)))
	if _, err := os.Stat(filepath.Join(tie.DataDir, "clusters", ids[0])); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the cluster's secret is still there: %v", err)
	}
	lose(1)
	get[time.Duration](t)(tie.Stop())
	run(t, tie, "witness", "remove", ids[1])
	get[*Node](t)(pairs[1].WaitAgreed(ctx, "", votersAre(2)))
	if left := witnessed(t, tie); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
	add(pairs[0])
	must(t, tie.StartWitness())
	lose(0)
}
