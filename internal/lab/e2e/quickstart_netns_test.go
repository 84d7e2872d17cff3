package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// shippedUnit is that of the service.
var shippedUnit = filepath.Join("..", "..", "..", "deploy", "raftvip.service")

// promptLine is a command in a document that says on which machine it is typed.
var promptLine = regexp.MustCompile(`^(lb\d)# (.*?)(\s{2,}#.*)?$`)

// migrateLine is a command of the README that takes the place of init or join.
var migrateLine = regexp.MustCompile(`(?m)^lb\d# .*raftvip migrate.*\n`)

// TestQuickStart: the commands of README.md work as they are printed, one after the other
// without a pause, on machines with systemd and the shipped unit.
func TestQuickStart(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	f.install()
	must(t, f.lab.RouteVia(t.Context(), f.lab.Client(0)))
	readme := string(get[[]byte](t)(os.ReadFile(filepath.Join(repository, "README.md"))))
	ctx, on := bounded(t, 3*time.Minute), make(map[string]*netlab.Machine)
	for _, m := range f.machines {
		on[m.Name] = m
		must(t, StartHAProxy(ctx, m))
	}
	if ran := follow(ctx, t, on, migrateLine.ReplaceAllString(readme, "")); ran < 8 {
		t.Errorf("only %d commands found in README.md", ran)
	}
	netlab.MustWait(t, 30*time.Second, "the quick start to end with a healthy pair", func() error {
		o, err := on["lb1"].Run(ctx, "raftvip status --check")
		if err == nil && o.Code != 0 {
			err = fmt.Errorf("%v", o)
		}
		return err
	})
}

// follow types the commands of a document on the machines that it names, and counts them.
func follow(ctx context.Context, t *testing.T, on map[string]*netlab.Machine, document string) (ran int) {
	t.Helper()
	token := ""
	for line := range strings.Lines(document) {
		typed := promptLine.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if typed == nil {
			continue
		}
		command := strings.ReplaceAll(typed[2], "rvt1.…", token)
		o, err := on[typed[1]].Run(ctx, command)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s# %s\n%v", typed[1], command, o)
		if o.Code != 0 {
			journal, _ := on[typed[1]].Journal(ctx, "")
			t.Fatalf("%s# %s: %v\nwant exit code 0; journal:\n%s", typed[1], command, o, journal)
		}
		if ticket, err := TicketFrom(o.Stdout); err == nil {
			token = ticket.Token
		}
		ran++
	}
	return ran
}

// TestJoinWaitsForLeader: a cluster that has no leader for a moment admits a node as soon as it
// has one, such as the first node just after its start.
func TestJoinWaitsForLeader(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	newcomer := c.Nodes[2]
	c.Nodes = c.Nodes[:2]
	if err := c.Found(t.Context(), "--vip", vip4.String()+"/24"); err != nil {
		t.Fatal(err)
	}
	run(t, c.Nodes[0], "tiebreak", "set", "off") // one node is then no majority
	r, err := c.Nodes[0].Must(t.Context(), "token", "create")
	if err != nil {
		t.Fatal(err)
	}
	ticket, err := TicketFrom(r.Stdout)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[1].Kill(); err != nil {
		t.Fatal(err)
	}
	netlab.MustWait(t, 30*time.Second, "the leader to give up", func() error {
		st, err := c.Nodes[0].Status(t.Context())
		if err == nil && st.Cluster.Leader != "" {
			err = fmt.Errorf("%s leads", st.Cluster.Leader)
		}
		return err
	})
	joined := make(chan error, 1)
	go func() {
		r, err := newcomer.Must(t.Context(), "join", ticket.Host, "--token", ticket.Token, "--name", newcomer.Name)
		if err == nil && !strings.Contains(r.Stderr, "waiting up to") {
			err = fmt.Errorf("it did not say that it waits: %v", r)
		}
		joined <- err
	}()
	select {
	case err := <-joined:
		t.Fatalf("join did not wait: %v", err)
	case <-time.After(2 * time.Second):
	}
	if err := c.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	if err := <-joined; err != nil {
		t.Fatal(err)
	}
}
