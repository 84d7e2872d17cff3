package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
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

// TestRecoverOnTheLastOfThree: two are lost for good, the third goes on by itself within a
// minute with all that the cluster was. The two come back, and have no part in it.
func TestRecoverOnTheLastOfThree(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	last := c.Nodes[2]
	fails(t, last, 1, []string{"the cluster needs no recovery"}, "recover", "--i-know", last.Name)
	run(t, last, "vip", "add", "10.99.0.101/24@eth0")
	ticket := get[Ticket](t)(TicketFrom(run(t, last, "token", "create", "--uses", "3")))
	netlab.MustWait(t, 10*time.Second, "the last one knows the token", func() error {
		var tokens []api.Token
		if err := last.JSON(t.Context(), &tokens, "token", "list"); err != nil || len(tokens) != 1 {
			return fmt.Errorf("%v %v", tokens, err)
		}
		return nil
	})
	moves := len(get[[]api.Move](t)(last.History(t.Context())))
	for _, n := range c.Nodes[:2] {
		must(t, n.Kill())
	}
	isLost(t, last)
	fails(t, last, 2, []string{"--i-know " + last.Name, c.Nodes[0].Name, "last heard", "THIS IS WRONG"}, "recover")
	fails(t, last, 1, []string{c.Nodes[0].Name + " does not answer"}, "recover", "--i-know", last.Name+","+c.Nodes[0].Name)
	// The daemon starts again without anybody to tell it what is committed.
	must(t, last.Kill())
	must(t, last.Start())
	isLost(t, last)

	began := time.Now()
	out := run(t, last, "recover", "--i-know", last.Name)
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 30*time.Second), vip4, last.Host))
	within(t, "recovery", time.Since(began), time.Minute, 0)
	if !strings.Contains(out, "recovered after") || !strings.Contains(out, "(2 addresses): "+last.Name) {
		t.Errorf("it says %q", out)
	}
	if n := len(get[[]api.Move](t)(last.History(t.Context()))); n <= moves {
		t.Errorf("%d entries of history, %d before", n, moves)
	}
	if text := run(t, last, "history"); !strings.Contains(text, "quorum lost for good: recovered on "+last.Name+" without "+c.Nodes[0].Name) {
		t.Errorf("history:\n%s", text)
	}
	if st := status(t, last); st.Cluster.Epoch != 1 || len(st.Nodes) != 1 || len(st.Groups[0].Addresses) != 2 {
		t.Errorf("%+v", st)
	}
	kept, err := filepath.Glob(filepath.Join(last.DataDir, "before-*", "node.json"))
	if err != nil || len(kept) != 1 {
		t.Errorf("kept: %v %v", kept, err)
	}

	// The two are a majority of what was. P1 is watched all the time.
	for _, n := range c.Nodes[:2] {
		must(t, n.Start())
	}
	for _, n := range c.Nodes[:2] {
		netlab.MustWait(t, 30*time.Second, n.Name+" finds out", sees(n, identity.FindingSucceeded))
		if r := get[Result](t)(n.Run(t.Context(), "status")); !strings.Contains(r.Stdout, "token create --replace") {
			t.Errorf("%s does not say how it comes back: %v", n.Name, r)
		}
		if r := get[Result](t)(n.Run(t.Context(), "doctor")); r.Code == 0 || !strings.Contains(r.Stdout, "was recovered without") {
			t.Errorf("doctor of %s: %v", n.Name, r)
		}
		fails(t, n, 1, []string{"recovered already", last.Name}, "recover", "--i-know", n.Name)
	}
	netlab.MustWait(t, 20*time.Second, "the cluster says that they are back", func() error {
		if st := status(t, last); !hasWarning(st, c.Nodes[0].Name, "is back", "raftvip token create --replace") {
			return fmt.Errorf("%q", st.Warnings)
		}
		return nil
	})
	time.Sleep(3 * time.Second)
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 10*time.Second), vip4, last.Host))

	// And come back as what status says, with a token of before.
	for _, n := range c.Nodes[:2] {
		get[time.Duration](t)(n.Stop())
		must(t, os.Rename(n.DataDir, n.DataDir+".old"))
		must(t, n.Join(bounded(t, 20*time.Second), Ticket{Host: last.Host.Addr4(netlab.Front).String(), Token: ticket.Token}, "--replace"))
		must(t, n.Start())
	}
	must(t, c.WaitFormed(bounded(t, 40*time.Second)))
}

// TestRecoverWithTwoOfFive: what is left goes on together, and the one that is away while
// the other begins takes its part later.
func TestRecoverWithTwoOfFive(t *testing.T) {
	c := newCluster(t, setup{nodes: 5})
	must(t, c.Found(bounded(t, 60*time.Second), "--vip", vip4.String()+"/24@eth0", "--token-uses", "4"))
	for _, n := range c.Nodes[:3] {
		must(t, n.Kill())
	}
	a, b := c.Nodes[3], c.Nodes[4]
	isLost(t, a)
	fails(t, a, 1, []string{b.Name + " answers, but is not named as a survivor"}, "recover", "--i-know", a.Name)
	run(t, a, "recover", "--i-know", a.Name+","+b.Name)
	for _, n := range []*Node{a, b} {
		if st := status(t, n); st.Cluster.Voters != 2 || st.Cluster.Epoch != 1 || len(st.Findings) > 0 {
			t.Errorf("%s: %+v", n.Name, st.Cluster)
		}
	}
	for _, n := range c.Nodes[:3] {
		must(t, n.Start())
	}
	for _, n := range c.Nodes[:3] {
		netlab.MustWait(t, 30*time.Second, n.Name+" finds out", sees(n, identity.FindingSucceeded))
	}
	time.Sleep(2 * time.Second)
	get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 10*time.Second), vip4, a.Host, b.Host))
}

// TestRecoverSeparateOwners: every group goes on, with its term and its history.
func TestRecoverSeparateOwners(t *testing.T) {
	c := newCluster(t, setup{nodes: 3, vips: groupVIPs[:3]})
	ctx := bounded(t, 150*time.Second)
	for k, n := range c.Nodes {
		var priorities []int
		for b := range 3 {
			priorities = append(priorities, 100+50*btoi(b == k))
		}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", separateFile("separate", priorities...)))
	}
	must(t, c.Begin(ctx))
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, map[string]string{"a": c.Nodes[0].Name, "b": c.Nodes[1].Name, "c": c.Nodes[2].Name}))
	last := c.Nodes[2]
	terms := make(map[string]uint64)
	for _, g := range status(t, last).Groups {
		terms[g.Name] = g.Term
	}
	for _, n := range c.Nodes[:2] {
		must(t, n.Kill())
	}
	isLost(t, last)
	began := time.Now()
	run(t, last, "recover", "--i-know", last.Name)
	for _, ip := range groupVIPs[:3] {
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, ip, last.Host))
		if took := time.Since(began); took < 10*time.Second {
			t.Errorf("%s answers after %v, when those that were lost might still", ip, took)
		}
	}
	for _, g := range status(t, last).Groups {
		if g.Term <= terms[g.Name] {
			t.Errorf("term of %s is %d, and was %d", g.Name, g.Term, terms[g.Name])
		}
		if out := run(t, last, "history", "-g", g.Name); strings.Count(out, "\n") < 3 {
			t.Errorf("history of %s:\n%s", g.Name, out)
		}
	}
	for _, n := range c.Nodes[:2] {
		must(t, n.Start())
	}
	for _, n := range c.Nodes[:2] {
		netlab.MustWait(t, 30*time.Second, n.Name+" finds out", sees(n, identity.FindingSucceeded))
	}
	time.Sleep(2 * time.Second)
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
		netlab.MustWait(t, 30*time.Second, n.Name+" finds out", sees(n, identity.FindingSucceeded))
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
