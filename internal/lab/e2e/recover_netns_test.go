package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// isLost waits until a node says that there is no quorum and what to do.
func isLost(t *testing.T, n *Node) {
	t.Helper()
	netlab.MustWait(t, 30*time.Second, n.Name+" misses its quorum", func() error {
		r, err := n.Run(t.Context(), "status")
		if err == nil && (r.Code != 4 || !strings.Contains(r.Stdout, "missing: ") || !strings.Contains(r.Stdout, "raftvip recover")) {
			err = fmt.Errorf("%v", r)
			time.Sleep(time.Second) // the advice to recover comes after some seconds
		}
		return err
	})
}

// TestRecoverFromBackup: all machines are lost, and a new one begins from a file.
func TestRecoverFromBackup(t *testing.T) {
	c := newCluster(t, setup{nodes: 4})
	fresh := c.Nodes[3]
	c.Nodes = c.Nodes[:3]
	must(t, c.Found(bounded(t, 60*time.Second), "--vip", vip4.String()+"/24@eth0"))
	file := filepath.Join(c.Lab.Dir(), "cluster.backup")
	run(t, c.Nodes[0], "backup", "--with-secret", file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", info, err)
	}
	fails(t, c.Nodes[0], 1, []string{"already exists"}, "backup", file)
	plain := file + ".plain"
	run(t, c.Nodes[0], "backup", plain)
	secret := strings.TrimSpace(string(get[[]byte](t)(os.ReadFile(filepath.Join(c.Nodes[0].DataDir, "secret")))))
	if text := string(get[[]byte](t)(os.ReadFile(plain))); strings.Contains(text, secret) {
		t.Error("the secret is in the file")
	}

	fails(t, fresh, 1, []string{"is still running", c.Nodes[0].Name}, "recover", "--from-backup", file, "--i-know", fresh.Name, "--name", fresh.Name)
	for _, n := range c.Nodes {
		must(t, n.Kill())
	}
	fails(t, fresh, 2, []string{"--i-know " + fresh.Name, "backup are lost"}, "recover", "--from-backup", file, "--name", fresh.Name)
	run(t, fresh, "recover", "--from-backup", file, "--i-know", fresh.Name, "--name", fresh.Name)
	must(t, fresh.Start())
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 60*time.Second), vip4, fresh.Host))

	// The old ones are a majority, and hear of it.
	for _, n := range c.Nodes {
		must(t, n.Start())
	}
	for _, n := range c.Nodes {
		netlab.MustWait(t, 30*time.Second, n.Name+" finds out", sees(n, identity.FindingSuperseded))
	}
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 10*time.Second), vip4, fresh.Host))
}

// TestRecoverWithASharedWitness: a witness that votes in many clusters is a survivor as any
// other, and takes its part by itself.
func TestRecoverWithASharedWitness(t *testing.T) {
	all := newCluster(t, setup{nodes: 4})
	ctx := bounded(t, 3*time.Minute)
	tie := all.Nodes[3]
	c := &Cluster{Lab: all.Lab, Nodes: all.Nodes[:3], binary: all.binary}
	must(t, c.Begin(ctx, "--vip", vip4.String()+"/24@eth0"))
	get[*Node](t)(c.WaitAgreed(ctx, "", votersAre(3)))
	ticket := get[Ticket](t)(TicketFrom(run(t, c.Nodes[0], "token", "create")))
	run(t, tie, "witness", "add", ticket.Host, "--token", ticket.Token, "--name", "tie")
	must(t, tie.StartWitness())
	get[*Node](t)(c.WaitAgreed(ctx, "", votersAre(4)))
	for _, n := range c.Nodes[:2] {
		must(t, n.Kill())
	}
	last := c.Nodes[2]
	isLost(t, last)
	run(t, last, "recover", "--i-know", last.Name+",tie")
	get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, vip4, last.Host))
	netlab.MustWait(t, 20*time.Second, "the witness votes again", func() error {
		for id, c := range witnessed(t, tie) {
			if c.State != api.WitnessVotes || c.Voters != 2 || len(c.Faults) > 0 {
				return fmt.Errorf("%s: %+v", id, c)
			}
		}
		return nil
	})
}
