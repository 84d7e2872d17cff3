//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The founder is 0.4.0. 1.1.0 leaves its clusters at their level until a later feature is used.
const founderLevel = 9

// release040 builds the founder. Call binary first.
var release040 = builtOnce("0.4.0", func(dir string) (string, error) { return buildCommit(dir, "55039196", "./cmd/raftvip") })

// An oldCluster is one that the founder has made, and that 1.1.0 runs below state.BaseLevel.
type oldCluster struct {
	*Cluster
	t        *testing.T
	previous string
}

// requireOldReleases builds the programs before the parallel tests, which a compiler would stall.
func requireOldReleases(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	get[string](t)(release110())
	get[string](t)(release040())
}

// foundOld calls found with the founder on all nodes. It then stops them all, and starts 1.1.0.
func foundOld(t *testing.T, c *Cluster, found func()) oldCluster {
	t.Helper()
	old := oldCluster{c, t, get[string](t)(release110())}
	for _, n := range c.Nodes {
		n.binary, n.Env = get[string](t)(release040()), []string{"RAFTVIP_RT_PRIORITY=1"}
	}
	found()
	for _, n := range slices.Backward(c.Nodes) {
		old.stop(n)
	}
	for _, n := range c.Nodes {
		old.start(n, old.previous)
	}
	old.agreeOn(founderLevel)
	return old
}

func (c oldCluster) stop(n *Node) {
	c.t.Helper()
	get[time.Duration](c.t)(n.Stop())
}

func (c oldCluster) start(n *Node, program string) {
	c.t.Helper()
	n.binary = program
	must(c.t, n.Start())
}

// agreeOn waits until each running node has this level, sees all running nodes ready, and finds no diverged state.
func (c oldCluster) agreeOn(level int) {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		netlab.MustWait(c.t, time.Minute, fmt.Sprintf("level %d on %s", level, n.Name), func() error {
			st, err := n.Status(c.t.Context())
			unready := func(m api.Node) bool { return c.Node(m.Name).Running() && !(m.Alive && m.Eligible) }
			unowned := func(g api.Group) bool { return g.Owner == "" }
			if err == nil && (st.Cluster.FeatureLevel != level || len(st.Findings) > 0 || len(st.Nodes) != len(c.Nodes) ||
				slices.ContainsFunc(st.Nodes, unready) || slices.ContainsFunc(st.Groups, unowned)) {
				time.Sleep(100 * time.Millisecond) // each poll starts a process
				return fmt.Errorf("level %d, findings %v, warnings %q", st.Cluster.FeatureLevel, st.Findings, st.Warnings)
			}
			return err
		})
	}
}

// TestUpgradedPairRisesBeside110: the upgraded owner raises the level while its peer runs
// 1.1.0. That peer then takes over, and both go back.
func TestUpgradedPairRisesBeside110(t *testing.T) {
	requireOldReleases(t)
	p := newPair(t, pairSetup{gateway: true})
	c := foundOld(t, p.Cluster, func() { p.form("lan") })
	p.settled("lan", p.a)
	prober := get[*netlab.Prober](t)(p.Lab.StartProber(netlab.ProberOptions{VIPs: p.vips}))
	defer prober.Stop()
	control := netlab.StartControl(0)
	defer control.Stop()
	restart := func(n *Node, program string) {
		t.Helper()
		c.stop(n)
		c.start(n, program)
		p.settled("lan", p.a)
		c.agreeOn(state.BaseLevel)
	}

	restart(p.a, p.binary)
	run(t, p.b, "set", "--status-page", "node:7356") // 1.1.0 demands level 11 for this
	restart(p.b, p.binary)
	restart(p.a, c.previous)
	restart(p.b, c.previous)
	restart(p.a, p.binary)
	judgePlannedMoves(t, prober.Answers(), control, 4, pairTimeout)

	must(t, p.a.Kill())
	p.serves(p.b)
	c.start(p.a, c.previous)
	p.settled("lan", p.a)
	c.agreeOn(state.BaseLevel)
}

// TestUpgradedVotersRiseBeside110: while a node is down, the level stays, and an upgraded leader
// commits changes that 1.1.0 would refuse there. That release has to apply them, and to lead with them.
func TestUpgradedVotersRiseBeside110(t *testing.T) {
	requireOldReleases(t)
	all := newCluster(t, setup{nodes: 3})
	c := foundOld(t, all, func() {
		for _, n := range all.Nodes {
			smallDisk(t, n) // in memory: the control probe cannot see a sync that waits for other tests
			setRaftBlock(t, n, "ownership separate")
		}
		must(t, all.Begin(bounded(t, 90*time.Second), "--token-uses", "9"))
		get[map[string]*Node](t)(all.WaitOwners(bounded(t, time.Minute), 3, map[string]string{"v": ""}))
		run(t, all.Nodes[0], "vip", "add", vip4.Next().Next().String()+"/24@eth0") // only with an address can the default group be transferred
	})
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	prober := get[*netlab.Prober](t)(c.Lab.StartProber(netlab.ProberOptions{VIPs: []netip.Addr{vip4}}))
	defer prober.Stop()
	control := netlab.StartControl(0)
	defer control.Stop()
	lead := func(n *Node) {
		t.Helper()
		netlab.MustWait(t, time.Minute, n.Name+" to lead", func() error {
			for _, g := range status(t, n).Groups {
				if _, err := n.Must(t.Context(), "transfer", n.Name, "--group", g.Name); err != nil {
					return err
				}
			}
			if leader := status(t, n).Cluster.Leader; leader != n.Name {
				return fmt.Errorf("%s leads", leader)
			}
			return nil
		})
	}
	restart := func(n *Node, program string, level int) {
		t.Helper()
		c.stop(n)
		c.start(n, program)
		c.agreeOn(level)
	}
	added := vip4.Next()
	// keepsChanges demands that each running node acts on the changes.
	keepsChanges := func() {
		t.Helper()
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			netlab.MustWait(t, 30*time.Second, "the changes on "+n.Name, func() error {
				if groups := status(t, n).Groups; !slices.ContainsFunc(groups, func(g api.Group) bool { return g.Name == "added" && g.Owner != "" }) {
					return fmt.Errorf("groups: %+v", groups)
				}
				_, err := c.Lab.Client(0).Exec(t.Context(), "bash", "-c", fmt.Sprintf(": </dev/tcp/%s/7356", n.Host.Addr4(netlab.Front)))
				return err
			})
		}
		netlab.MustWait(t, 30*time.Second, "one node to answer for the added address", func() error {
			owners, err := c.Lab.Owners(added)
			if err == nil && len(owners) != 1 {
				return fmt.Errorf("%v answer", owners)
			}
			return err
		})
	}

	lead(second)
	restart(first, c.binary, founderLevel) // 1.1.0 leads, and raises nothing
	c.stop(third)
	netlab.MustWait(t, 30*time.Second, "the last report of "+third.Name+" to be stale", func() error {
		if age := status(t, first).Nodes[2].ReportAge; age <= cluster.LostAfter.Seconds() {
			return fmt.Errorf("it is %gs old", age)
		}
		return nil
	})
	lead(first)
	run(t, first, "set", "--status-page", "node:7356") // 1.1.0 demands level 11 for this
	run(t, first, "tiebreak", "set", "owner")
	run(t, first, "vip", "add", added.String()+"/24@eth0", "--instance", "added")
	run(t, first, "service", "track", "--force", "haproxy")
	run(t, second, "service", "untrack", "haproxy")
	run(t, second, "drain", third.Name, "--group", "added")
	run(t, second, "undrain", third.Name)
	c.agreeOn(founderLevel)
	keepsChanges()

	lead(second) // the way back is open before the raise too
	c.start(third, c.previous)
	c.agreeOn(founderLevel)
	keepsChanges()

	lead(first)
	c.agreeOn(state.BaseLevel)
	keepsChanges()
	for _, program := range []string{c.binary, c.previous} {
		for _, n := range c.Nodes {
			lead(n)
			restart(n, program, state.BaseLevel)
		}
		keepsChanges()
	}
	judgePlannedMoves(t, prober.Answers(), control, 6, patientHeartbeat)
}
