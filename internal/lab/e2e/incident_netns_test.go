//go:build nightly

package e2e

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestUpgradedSurvivorKeepsTheHistory: the previous release writes the first entries, dies as the owner, and returns.
func TestUpgradedSurvivorKeepsTheHistory(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	buildFor(t, byPrevious)
	p, previous := newPair(t, pairSetup{gateway: true}), get[string](t)(previousRelease())
	for _, n := range p.Nodes {
		n.binary, n.Env = previous, []string{"RAFTVIP_RT_PRIORITY=1"}
	}
	p.form("lan")
	restart := func(n *Node, program string) {
		t.Helper()
		p.stop(n)
		n.binary = program
		must(t, n.Start())
	}
	takeovers := func(n *Node) ([]api.Move, error) {
		all, err := n.History(t.Context())
		for i := range all {
			all[i].Seq, all[i].Term, all[i].At = 0, 0, all[i].At.UTC() // a commit changes the numbers
		}
		return slices.DeleteFunc(all, func(m api.Move) bool { return m.Loss }), err
	}
	known := get[[]api.Move](t)(takeovers(p.b))
	// grows waits until a node lists all known takeovers unchanged, and some more.
	grows := func(n *Node, more int, after string) {
		t.Helper()
		netlab.MustWait(t, 30*time.Second, "the history of "+n.Name+" after "+after, func() error {
			all, err := takeovers(n)
			if err != nil || len(all) < len(known)+more || !slices.Equal(all[:len(known)], known) {
				return fmt.Errorf("%+v (%v), want %d more than %+v", all, err, more, known)
			}
			known = all
			return nil
		})
	}

	restart(p.b, p.binary)
	p.settled("lan", p.a)
	grows(p.b, 0, "its upgrade")
	must(t, p.a.Kill())
	grows(p.b, 1, "the failover")
	must(t, p.b.Daemon().Signal(syscall.SIGSTOP))
	time.Sleep(2 * time.Second)
	must(t, p.b.Daemon().Signal(syscall.SIGCONT))
	grows(p.b, 1, "its pause")
	restart(p.b, p.binary)
	grows(p.b, 1, "its restart")

	must(t, p.a.Start())
	p.settled("lan", p.a)
	grows(p.b, 1, "the return of the previous release")
	t.Logf("the previous release lists:\n%s", run(t, p.a, "history"))
	restart(p.a, p.binary)
	p.settled("lan", p.a)
	grows(p.a, 0, "its upgrade")
	t.Logf("this version lists:\n%s", run(t, p.a, "history"))

	for _, n := range p.Nodes {
		restart(n, previous)
		p.settled("lan", p.a)
	}
	t.Logf("after the way back:\n%s", run(t, p.b, "history"))
}

func TestFaultBesideKeepalivedLeavesNoGap(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 1, rivals: 1})
	n, k, in := c.Nodes[0], rivals(t, c)[0], hybridV(150)
	shell := func(line string) {
		t.Helper()
		_, err := n.Host.Exec(t.Context(), "sh", "-c", line)
		must(t, err)
	}
	shell("ip link add back0 up type veth peer name back1 && ip link set back1 up")
	in.More = []string{"track_interface {", "    back0", "}"}
	configureAll(t, c, in)
	must(t, c.Found(bounded(t, time.Minute)))
	owner(t, c, n)
	k.start(t, hybridV(200))
	k.owns(t, vip4)
	// lists waits for a new last entry.
	lists := func(what string, is func(api.Move) bool) (last api.Move) {
		t.Helper()
		netlab.MustWait(t, 30*time.Second, what+" in the history", func() error {
			all, err := n.History(t.Context())
			if err != nil || len(all) == 0 || !is(all[len(all)-1]) {
				return fmt.Errorf("%+v (%v)", all, err)
			}
			last = all[len(all)-1]
			return nil
		})
		return last
	}
	lists("keepalived", func(m api.Move) bool { return m.VRRP })
	for _, restarts := range []bool{false, true} {
		shell("ip link set back0 down")
		lists("the fault", func(m api.Move) bool { return m.To == "" })
		if restarts {
			get[time.Duration](t)(n.Stop())
			must(t, n.Start())
		}
		time.Sleep(2 * time.Second)
		shell("ip link set back0 up")
		if m := lists("the repair", func(m api.Move) bool { return m.To == n.Name }); m.Gap+m.Failing > 0 {
			t.Errorf("restart %v: keepalived has served throughout, and the history has %+v", restarts, m)
		}
	}
	if k.masterships("V") != 1 {
		t.Errorf("keepalived was not left alone:\n%s", k.proc.Output())
	}
	t.Log(run(t, n, "history"))
}
