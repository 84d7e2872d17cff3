package cluster

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// withGroup returns three nodes that have one ownership group, and its ID.
func withGroup(t *testing.T) (all []*member, id string) {
	t.Helper()
	nodes, _ := threeNodes(t)
	all = nodes[:]
	lengthen(t, all, 2*time.Second) // so that load changes no leader
	configure(t, all, instancesIn("a"))
	testutil.Eventually(t, "every node has the group's list", func() bool {
		id, _ = all[0].State().GroupByName("a")
		return !slices.ContainsFunc(all, func(m *member) bool { return m.Group(id) == nil || len(m.Group(id).State().VirtualAddresses()) == 0 })
	})
	return all, id
}

func TestRollbackOfAnotherGroupIsFound(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, id := withGroup(t)
		restart := func() {
			var err error
			if all[2], err = openMember(t, all[2].dir, all[2].Advertise()); err != nil {
				t.Fatal(err)
			}
		}
		node, before := all[2].Self().NodeID, all[2].Group(id).Position().Index
		all[2].stop()
		groups := all[2].opts.DataDir.GroupDir("groups")
		old := copyDir(t, groups)
		restart()
		testutil.Eventually(t, "it has applied later entries of the group", func() bool {
			for _, m := range all {
				_ = m.Group(id).Apply(t.Context(), state.Command{Move: &state.Move{To: "lb1"}}) // only the leader can
			}
			return all[2].Group(id).State().Version > before+3
		})
		if f := all[2].FencedOut(); f != nil {
			t.Fatalf("a plain restart: %+v", f)
		}
		// Without a second voter the group has no leader that could notice the short log.
		all[2].exchange(t.Context(), true)
		all[2].stop()
		all[1].stop()
		testutil.Eventually(t, "no leader", func() bool { return !all[0].Group(id).Status().Leading })
		// The only node that knows must remember it across a restart.
		all[0].persisted.mu.Lock()
		all[0].persisted.at = time.Time{}
		all[0].persisted.mu.Unlock()
		all[0].keep()
		all[0].stop()
		first, err := openMember(t, all[0].dir, all[0].Advertise())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.RemoveAll(groups), os.Rename(old, groups)); err != nil {
			t.Fatal(err)
		}
		restart()
		for _, m := range []*member{all[2], first} {
			testutil.Eventually(t, m.Self().Name+" knows of the rollback", func() bool { return kindOf(m, node) == identity.FindingRolledBack })
		}
	})
}

func TestDivergenceInAnotherGroupIsFound(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, id := withGroup(t)
		if all[2].exchange(t.Context(), true); len(all[0].Findings()) > 0 {
			t.Fatalf("equal states: %+v", all[0].Findings())
		}
		testutil.Eventually(t, "the other state is found", func() bool {
			states := all[2].Group(id).States()
			index, _ := states.Newest()
			states.Keep(index, state.New())
			all[2].exchange(t.Context(), true)
			return kindOf(all[0], all[2].Self().NodeID) == identity.FindingDiverged
		})
		if text := all[0].Findings()[0].Text; !strings.HasSuffix(text, "of group a") {
			t.Errorf("the finding does not name the group: %s", text)
		}
	})
}

func TestVoterThatIsSilentInOneGroupIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all, id := withGroup(t)
		follower := all[slices.IndexFunc(all, func(m *member) bool { return !m.Group(id).Status().Leading })]
		follower.Group(id).FenceOut("test")
		want := Unheard{Node: follower.Self().NodeID, Group: id}
		testutil.Eventually(t, "it is reported", func() bool {
			return slices.ContainsFunc(all[1].Reports(), func(r SeenReport) bool { return slices.Contains(r.Unheard, want) })
		})
	})
}

func TestReportsDoNotWaitForTheDisk(t *testing.T) {
	inRealTime(t)
	var token pki.Token
	m, _ := startFirst(t, &token)
	testutil.Eventually(t, "founded", func() bool { return m.State().Founded() })
	m.persisted.mu.Lock() // as during a write
	defer m.persisted.mu.Unlock()
	for _, health := range []string{"1", "2"} {
		m.SetHealth([]byte(health))
		testutil.Eventually(t, "a report", func() bool {
			return slices.ContainsFunc(m.reports.Relayed(), func(r SeenReport) bool { return string(r.Health) == health })
		})
	}
}

// A group that still needs the removed member's vote would never have a leader again.
func TestOneOfTwoVotersLeavesEveryGroupFirst(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var token pki.Token
		first, _ := startFirst(t, &token)
		testutil.Eventually(t, "founded", func() bool { return first.State().Founded() })
		lengthen(t, []*member{first}, 3*time.Second) // so that the first node stays the leader
		configure(t, []*member{first}, instancesIn("a", "b", "c"))
		testutil.Eventually(t, "four groups", func() bool { return len(owners([]*member{first})) == 4 })
		id := joinMember(t, "lb2", first, token).Self().NodeID
		have := func(voters int) bool {
			return !slices.ContainsFunc(first.all(), func(g *group.Group) bool { return len(g.Voters()) != voters })
		}
		testutil.Eventually(t, "two voters in every group", func() bool { return have(2) })
		if err := first.WithdrawAndRemove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		if _, removed := first.State().Removed[id]; !removed || !have(1) {
			t.Errorf("removed: %v; out of every group: %v", removed, have(1))
		}
	})
}
