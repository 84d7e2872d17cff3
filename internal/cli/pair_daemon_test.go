package cli_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// pairFile returns a file with the groups a, b and so on, which all prefer n1.
func pairFile(node, groups int, raft string) string {
	all := spread(groups)
	for i := range all {
		all[i].best = []int{0, 1}
	}
	return raftBlock("ownership separate", slowBeat, raft) + instances(node, all...)
}

// awaitTiebreak waits until n1 owns all groups, and n1 and n2 say that the tie-breaker is in force.
func (o operator) awaitTiebreak(mode string) {
	o.t.Helper()
	o.awaitFormed()
	o.awaitStatus(func(st api.Status) bool {
		tb, elsewhere := st.Tiebreak, slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Owner != "n1" })
		switch {
		case elsewhere, tb == nil, tb.Mode != mode, tb.Pending, st.Cluster.Tolerates == nil:
			return false
		case mode == "owner":
			return tb.Holder == "n1"
		}
		return tb.Ready && *st.Cluster.Tolerates == 1
	}, o.Machines[:2]...)
}

// undisturbed checks that no address is silent or moves during an event, or for some leases after it.
func (o operator) undisturbed(event func()) {
	o.t.Helper()
	o.LongestGap()
	before := o.Takeovers()
	event()
	time.Sleep(5 * time.Second)
	if gap, moves := o.LongestGap(), o.Takeovers()-before; gap > 0 || moves > 0 {
		o.t.Fatalf("a gap of %v, and %d takeovers", gap, moves)
	}
}

// The pair also survives clean stops, and says beforehand that it does not survive the loss of the owner.
func TestPairWithTiebreakOwnerSurvivesTheStandbysLoss(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		o.LAN.Set(dt.LANFaults{NoRoute: true})
		all := o.Start(pairFile(0, 2, ""), pairFile(1, 2, ""))
		n1, n2 := all[0], all[1]
		o.awaitTiebreak("lan")
		o.run(n1, "tiebreak set owner")
		o.awaitTiebreak("owner")
		o.awaitStatus(warns("if n1 fails, the other node cannot take over"), n2)
		if st := n2.Status(); *st.Cluster.Tolerates != 0 || st.Health.State != api.Degraded {
			o.t.Errorf("tolerates %d, health %s", *st.Cluster.Tolerates, st.Health)
		}
		o.fails(n2, "tiebreak set lan", 1, "no default gateway")

		o.undisturbed(n2.Kill)
		n2.Start()
		o.awaitTiebreak("owner")
		n1.Stop()
		o.AwaitOwner(vip(0), n2)
		o.AwaitOwner(vip(1), n2)
		o.undisturbed(func() {})

		// The last node down must be the first one up.
		n2.Stop()
		before := o.Takeovers()
		n1.Start()
		o.awaitStatus(warns("waits for n2"), n1)
		time.Sleep(5 * time.Second)
		if o.Takeovers() != before {
			o.t.Error("the node that gave the vote away owns without its peer")
		}
		n1.Stop()
		n2.Start()
		o.AwaitOwner(vip(0), n2)
		o.AwaitOwner(vip(1), n2)
		n1.Start()
		o.awaitTiebreak("owner")
	})
}

// A dead node is replaced without a recovery. The third vote goes when a third voter joins, and returns when that one leaves.
func TestPairReplacesAndAddsMembers(t *testing.T) {
	testutil.Long(t)
	const register = "tiebreak file:///mnt/share"
	operate(t, func(o operator) {
		all := o.Start(pairFile(0, 2, ""), pairFile(1, 2, register))
		n1, n2 := all[0], all[1]
		o.awaitTiebreak("register")
		o.fails(n1, "tiebreak set owner", 1, "raftvip.conf:4 on n2")

		n1.Kill()
		o.awaitStatus(o.serve(owners{"a": n2, "b": n2}), n2)
		n1.WriteConfig(pairFile(0, 3, ""))
		n2.WriteConfig(pairFile(1, 3, register))
		o.run(n2, "reload") // the survivor creates a group by itself
		o.AwaitOwner(vip(2), n2)
		o.join(n1, n2, dt.JoinOptions{Replace: true})
		o.awaitTiebreak("register")

		o.undisturbed(func() {
			n3 := o.Add(pairFile(2, 3, ""))
			o.join(n3, n1, dt.JoinOptions{})
			o.awaitStatus(func(st api.Status) bool {
				return st.Tiebreak == nil && st.Cluster.Voters == 3 && st.Cluster.Tolerates != nil && *st.Cluster.Tolerates == 1
			}, n3)
			o.run(n3, "leave")
			o.must(n3.Wait())
			o.awaitTiebreak("register")

			// A node that has lost its record must not start again at round 0.
			o.crash(n2)
			o.must(os.Remove(filepath.Join(n2.Dir, "raft", "default", "pair")))
			n2.Start()
			o.awaitTiebreak("register")
			o.run(n2, "leave")
		})
		o.awaitStatus(func(st api.Status) bool { return st.Tiebreak == nil && st.Cluster.Voters == 1 }, n1)
	})
}
