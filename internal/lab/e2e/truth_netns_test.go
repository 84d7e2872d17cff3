package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestCommandResultsHoldWhenTheyReturn: what a command says is so when it returns, and what it did not
// do it does not say.
func TestCommandResultsHoldWhenTheyReturn(t *testing.T) {
	c := newCluster(t, setup{nodes: 4})
	spare := c.Nodes[3]
	c.Nodes = c.Nodes[:3]
	zones := []string{"TZ=Asia/Tokyo", "TZ=America/New_York", "TZ=UTC"}
	for i, n := range c.Nodes {
		n.Env = []string{zones[i]}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", "raft {\n node_id "+n.Name+"\n}\n"))
	}
	must(t, c.Found(bounded(t, 60*time.Second), "--vip", vip4.String()+"/24@eth0"))
	o := owner(t, c, nil)
	others := c.Others(o)

	t.Run("transfer to the owner", func(t *testing.T) {
		if out := run(t, others[0], "transfer", o.Name); !strings.Contains(out, o.Name+" is already the owner") {
			t.Errorf("it says %q", out)
		}
	})
	t.Run("who answers is told on every node", func(t *testing.T) {
		for _, n := range c.Nodes {
			if st := status(t, n); st.Cluster.Reachable != 3 || st.Cluster.Tolerates == nil || *st.Cluster.Tolerates != 1 {
				t.Errorf("%s: %+v", n.Name, st.Cluster)
			}
		}
	})
	t.Run("one zone on a screen", func(t *testing.T) {
		moment := regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?( [A-Z+-]\w*)?`)
		for _, n := range c.Nodes {
			for _, what := range []string{"status", "history"} {
				found := moment.FindAllStringSubmatch(run(t, n, what), -1)
				if len(found) == 0 {
					t.Errorf("%s on %s names no moment", what, n.Name)
				}
				for _, m := range found {
					if want, _ := time.Now().Zone(); m[2] != " "+want {
						t.Errorf("%s on %s: %q, not in %s", what, n.Name, m[0], want)
					}
				}
			}
		}
	})
	t.Run("an address as it is", func(t *testing.T) {
		fails(t, o, 1, []string{"no virtual address " + vip4.String() + "/25", vip4.String() + "/24@eth0"}, "vip", "del", "--force", vip4.String()+"/25")
		fails(t, o, 1, []string{"no virtual address " + vip4.String() + "/24@eth1"}, "vip", "del", "--force", vip4.String()+"/24@eth1")
		r := get[Result](t)(others[0].Must(t.Context(), "vip", "add", "192.0.2.77/24@eth0"))
		if !strings.Contains(r.Stderr, "warning: 192.0.2.77 is in no subnet of eth0 (the interface has 10.99.0.0/24)") {
			t.Errorf("nothing is said of an address that nobody would ask for: %v", r)
		}
		r = get[Result](t)(others[0].Must(t.Context(), "vip", "add", "10.99.0.101/24@eth0"))
		if strings.Contains(r.Stderr, "warning") {
			t.Errorf("%v", r)
		}
		run(t, o, "vip", "del", "192.0.2.77/24@eth0")
		run(t, o, "vip", "del", "10.99.0.101")
	})
	t.Run("drain", func(t *testing.T) {
		run(t, others[0], "drain", o.Name)
		if st := status(t, others[0]); st.Groups[0].Owner == o.Name {
			t.Errorf("%s still owns", o.Name)
		}
		if out := run(t, o, "undrain"); !strings.Contains(out, o.Name+" may own addresses again") {
			t.Errorf("undrain says %q", out)
		}
	})
	t.Run("an address that nobody answers for", func(t *testing.T) {
		for _, n := range c.Nodes {
			run(t, o, "drain", "--force", n.Name)
		}
		r := get[Result](t)(o.Must(t.Context(), "vip", "add", "10.99.0.102/24@eth0"))
		if !strings.Contains(r.Stderr, "warning: no node serves 10.99.0.102 yet: ") || !strings.Contains(r.Stderr, "drained") {
			t.Errorf("%v", r)
		}
		for _, n := range c.Nodes {
			run(t, o, "undrain", n.Name)
		}
		run(t, o, "vip", "del", "10.99.0.102")
		owner(t, c, nil)
	})
	t.Run("doctor reads the file on the disk", func(t *testing.T) {
		n := others[1]
		good := get[[]byte](t)(os.ReadFile(n.Config))
		must(t, os.WriteFile(n.Config, []byte("raft {\n heartbeat_timeout never\n}\n"), 0o600))
		r := get[Result](t)(o.Run(t.Context(), "doctor"))
		if !regexp.MustCompile(`fail +config +` + n.Name + ` .*raftvip.conf:2: `).MatchString(r.Stdout) {
			t.Errorf("%v", r)
		}
		must(t, os.WriteFile(n.Config, good, 0o600))
	})

	ticket := func(uses string) Ticket {
		t.Helper()
		var token api.Token
		must(t, c.Nodes[0].JSON(t.Context(), &token, "token", "create", "--uses", uses))
		return get[Ticket](t)(TicketFrom(token.Join))
	}
	t.Run("join looks at its own port first", func(t *testing.T) {
		good := ticket("1")
		var ln net.Listener
		must(t, spare.Host.Do(func() (err error) { ln, err = net.Listen("tcp", ":7355"); return err }))
		fails(t, spare, 1, []string{"listen on :7355: the port is in use"}, "join", good.Host, "--token", good.Token, "--name", spare.Name)
		must(t, ln.Close())
		must(t, spare.Join(bounded(t, 20*time.Second), good)) // it was not used up
		c.Nodes = append(c.Nodes, spare)
		must(t, spare.Start())
		must(t, c.WaitFormed(bounded(t, 40*time.Second)))
	})
	t.Run("replace a node that has just died", func(t *testing.T) {
		good := ticket("1")
		must(t, spare.Kill())
		must(t, os.RemoveAll(spare.DataDir))
		r := get[Result](t)(spare.Must(t.Context(), "join", good.Host, "--token", good.Token, "--name", spare.Name, "--replace"))
		if !strings.Contains(r.Stderr, "has been silent for 3s") {
			t.Errorf("it does not say what it waits for: %v", r)
		}
		must(t, spare.Start())
		must(t, c.WaitFormed(bounded(t, 40*time.Second)))
		good = ticket("1")
		fails(t, c.NewNode(spare.Host, "else"), 1, []string{"which is alive"}, "join", good.Host, "--token", good.Token, "--name", o.Name, "--replace", "--config", portFile(t, spare))
	})
	t.Run("without a leader", func(t *testing.T) {
		o := owner(t, c, nil)
		rest := c.Others(o)
		must(t, o.Kill())
		must(t, rest[0].Kill())
		netlab.MustWait(t, 20*time.Second, "those that are left to say that they reach each other", func() error {
			for i, n := range rest[1:] {
				st, err := n.Status(t.Context())
				if err != nil {
					return err
				}
				other := rest[1:][1-i]
				j := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Name == other.Name })
				if st.Cluster.Leader != "" || j < 0 || st.Nodes[j].Alive || !st.Nodes[j].Answers {
					return fmt.Errorf("%s says of %s: %+v", n.Name, other.Name, st.Nodes)
				}
				text := get[Result](t)(n.Run(t.Context(), "status")).Stdout
				if !regexp.MustCompile(other.Name + ` .*reachable, last report`).MatchString(text) {
					return errors.New(text)
				}
			}
			return nil
		})
		fails(t, rest[1], 4, []string{"no quorum"}, "drill")
		fails(t, rest[1], 4, []string{"no quorum"}, "transfer")
		must(t, o.Start())
		must(t, rest[0].Start())
		must(t, c.WaitFormed(bounded(t, 40*time.Second)))
	})
	t.Run("remove", func(t *testing.T) {
		o := owner(t, c, nil)
		gone := c.Others(o)[0]
		run(t, c.Others(o)[1], "node", "remove", gone.Name)
		if st := status(t, o); st.Cluster.Voters != 3 {
			t.Errorf("%d voters", st.Cluster.Voters)
		}
	})
}

// portFile is a configuration with another port than the usual one.
func portFile(t *testing.T, n *Node) string {
	t.Helper()
	return get[string](t)(n.WriteFile("port.conf", "raft {\n listen :7399\n}\n"))
}

// TestRemovalDoesNotCountAVoterThatJustDied: a voter that died a moment ago does not count towards the majority
// that has to be left.
func TestRemovalDoesNotCountAVoterThatJustDied(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	leader := owner(t, c, nil)
	dead, living := c.Others(leader)[0], c.Others(leader)[1]
	must(t, dead.Kill())
	if _, err := leader.Must(t.Context(), "node", "remove", living.Name); err == nil || !strings.Contains(err.Error(), "no majority") {
		t.Fatalf("removal of %s while %s is dead: %v", living.Name, dead.Name, err)
	}
	owner(t, c, nil)
}
