package cluster

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// instancesIn makes an instance for each group, with an address.
func instancesIn(groups ...string) []state.Instance {
	var out []state.Instance
	for i, name := range groups {
		out = append(out, state.Instance{Name: fmt.Sprintf("vi%d", i), Group: name, Addresses: []state.Address{{Prefix: netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i+1))}}})
	}
	return out
}

// configure has the leader put instances into the cluster.
func configure(t *testing.T, all []*member, instances []state.Instance) {
	t.Helper()
	testutil.Eventually(t, "configured", func() bool {
		leader := leading(all...)
		if leader == nil {
			return false
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		err := leader.Apply(ctx, state.Command{Configure: &state.Configuration{Instances: instances}})
		if err != nil {
			t.Logf("configure: %v", err)
		}
		return err == nil
	})
}

// owners are the nodes that lead each group with a lease, by the group's name.
func owners(all []*member) map[string][]string {
	out := make(map[string][]string)
	for _, m := range all {
		for _, id := range m.Groups() {
			if g := m.Group(id); g != nil {
				if s := g.Status(); s.Leading && s.LeaseUntil > 0 {
					name := m.State().GroupName(id)
					out[name] = append(out[name], m.Self().Name)
				}
			}
		}
	}
	return out
}

// listed tells whether the leader of each group has this in its list: "NAME IP...".
func listed(all []*member, want map[string]string) bool {
	got := make(map[string]string)
	for _, m := range all {
		for _, id := range m.Groups() {
			g := m.Group(id)
			if g == nil || !g.Status().Leading {
				continue
			}
			list := g.State().Instances
			if id == state.DefaultGroup {
				list = m.State().ListOf(id)
			}
			text := ""
			for _, in := range list {
				for _, a := range in.Addresses {
					text += a.Prefix.Addr().String() + " "
				}
			}
			got[m.State().GroupName(id)] = text
		}
	}
	for name, text := range want {
		if got[name] != text {
			return false
		}
	}
	return true
}

// longTimeout is a heartbeat timeout that no test waits for.
const longTimeout = 20 * time.Second

// patientNodes are three nodes with longTimeout and an address in the default group.
func patientNodes(t *testing.T) []*member {
	t.Helper()
	nodes, _ := threeNodes(t)
	configure(t, nodes[:], instancesIn("default"))
	lengthen(t, nodes[:], longTimeout)
	return nodes[:]
}

// lengthen returns when a longer heartbeat timeout is in force on all nodes.
func lengthen(t *testing.T, all []*member, timeout time.Duration) {
	t.Helper()
	testutil.Eventually(t, "a long timeout", func() bool {
		leader := leading(all...)
		return leader != nil && leader.Apply(context.Background(), state.Command{Configure: &state.Configuration{Heartbeat: timeout, Instances: leader.State().Instances}}) == nil
	})
	testutil.Eventually(t, "it counts everywhere", func() bool {
		for _, m := range all {
			if h := m.State().Heartbeat; h.Current != timeout || h.Previous != timeout {
				return false
			}
			if boottime.Now() < m.start.promiseEnd { // it would wait for a leader in a new group, too
				return false
			}
		}
		return true
	})
	// Until the voters have answered once more, a stall of the old timeout would end the leadership.
	testutil.Eventually(t, "a long lease", func() bool {
		leader := leading(all...)
		return leader != nil && leader.group.Status().LeaseUntil > boottime.Now()+timeout/2
	})
}

// TestNewGroupElectsWithoutWaitingForATimeout: its voters have promised nothing, and miss nobody. That is
// so once. Who had its addresses leads it first.
func TestNewGroupElectsWithoutWaitingForATimeout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := patientNodes(t)
		began, had := time.Now(), leading(all...)
		configure(t, all, instancesIn("a"))
		testutil.Eventually(t, "the new group has a leader with a lease", func() bool { return len(owners(all)["a"]) == 1 })
		if took := time.Since(began); took >= longTimeout {
			t.Errorf("after %v", took)
		}
		if got := owners(all)["a"]; len(got) != 1 || got[0] != had.Self().Name {
			t.Errorf("%s leads it, and %s had its addresses", got, had.Self().Name)
		}
		// A voter that is started again may have promised something.
		away := all[0]
		id, _ := away.State().GroupByName("a")
		away.stop()
		back, err := openMember(t, away.dir, away.Advertise())
		if err != nil {
			t.Fatal(err)
		}
		if g := back.Group(id); g == nil || g.PromiseRemaining("anyone") <= 0 {
			t.Error("a restarted voter has forgotten its promise, and is free")
		}
	})
}

func TestGroupsAreCreatedAndRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes, _ := threeNodes(t)
		all := nodes[:]
		configure(t, all, instancesIn("default", "default", "default"))
		configure(t, all, instancesIn("a", "b", "default"))
		testutil.Eventually(t, "each group has its list", func() bool {
			return listed(all, map[string]string{"a": "192.0.2.1 ", "b": "192.0.2.2 ", "default": "192.0.2.3 "})
		})
		testutil.Eventually(t, "each group has one leader with a lease", func() bool {
			got := owners(all)
			return len(got["a"]) == 1 && len(got["b"]) == 1 && len(got["default"]) == 1
		})
		// A group's leadership moves alone.
		testutil.Eventually(t, "a is led by another node than the others", func() bool {
			got := owners(all)
			if len(got["a"]) != 1 || len(got["default"]) != 1 {
				return false
			}
			if got["a"][0] != got["default"][0] {
				return true
			}
			for _, m := range all {
				if m.Self().Name != got["a"][0] {
					continue
				}
				id, _ := m.State().GroupByName("a")
				to := all[0]
				if to == m {
					to = all[1]
				}
				err := m.Group(id).Transfer(context.Background(), to.Self().NodeID, "test", false)
				t.Logf("handed over: %v", err)
			}
			return false
		})

		// One node is away while a group ends and another begins.
		away := all[2]
		away.stop()
		rest := all[:2]
		testutil.Eventually(t, "a leader without the third node", func() bool { return leading(rest...) != nil })
		configure(t, rest, instancesIn("a", "c", "default"))
		testutil.Eventually(t, "c has what b had", func() bool {
			return listed(rest, map[string]string{"a": "192.0.2.1 ", "c": "192.0.2.2 ", "default": "192.0.2.3 "})
		})
		testutil.Eventually(t, "b has ended", func() bool {
			return !slices.ContainsFunc(rest, func(m *member) bool { return len(m.Groups()) != 3 })
		})
		back, err := openMember(t, away.dir, away.Advertise())
		if err != nil {
			t.Fatal(err)
		}
		all = []*member{all[0], all[1], back}
		testutil.Eventually(t, "the node that was away takes part in c and not in b", func() bool {
			names := []string{}
			for _, id := range back.Groups() {
				names = append(names, back.State().GroupName(id))
			}
			slices.Sort(names)
			id, ok := back.State().GroupByName("c")
			return ok && slices.Equal(names, []string{"a", "c", "default"}) && back.Group(id).Status().LeaderID != "" && back.Group(id).State().ListVersion > 0
		})

		// All at once, and nobody has forgotten anything.
		var dirs, addresses []string
		for _, m := range all {
			dirs, addresses = append(dirs, m.dir), append(addresses, m.Advertise())
			m.stop()
		}
		var again []*member
		for i := range dirs {
			m, err := openMember(t, dirs[i], addresses[i])
			if err != nil {
				t.Fatal(err)
			}
			again = append(again, m)
		}
		testutil.Eventually(t, "the lists after a restart of all", func() bool {
			return listed(again, map[string]string{"a": "192.0.2.1 ", "c": "192.0.2.2 ", "default": "192.0.2.3 "})
		})
		configure(t, again, instancesIn("default", "default", "default"))
		testutil.Eventually(t, "together again", func() bool {
			return listed(again, map[string]string{"default": "192.0.2.1 192.0.2.2 192.0.2.3 "}) &&
				!slices.ContainsFunc(again, func(m *member) bool { return len(m.Groups()) != 1 })
		})
	})
}

// TestAddressChangesGroupOnlyAfterItsRelease: no group has an address before the owner in the group
// that had it says that it is not on the kernel.
func TestAddressChangesGroupOnlyAfterItsRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes, _ := threeNodes(t)
		all := nodes[:]
		for _, to := range []string{"b", "a", "default", "b"} {
			for _, m := range all {
				m.keeps.Store(true)
			}
			list := instancesIn("a", "b", "default", to)
			var from string
			for id, h := range all[0].State().Holders {
				if id == list[3].Addresses[0].Prefix.Addr() {
					from = all[0].State().GroupName(h.Group)
				}
			}
			configure(t, all, list)
			moved := map[string]string{"a": "192.0.2.1 ", "b": "192.0.2.2 ", "default": "192.0.2.3 "}
			without := maps.Clone(moved)
			moved[to] += "192.0.2.4 "
			if from != "" {
				testutil.Eventually(t, from+" has given the address away", func() bool { return listed(all, without) })
				for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
					if listed(all, moved) {
						t.Fatalf("%s has the address, and %s has not released it", to, from)
					}
				}
			}
			for _, m := range all {
				m.keeps.Store(false)
			}
			testutil.Eventually(t, to+" has the address", func() bool { return listed(all, moved) })
		}
	})
}

// TestOnlyTheGroupLeaderConfirmsARelease: a node that has led a group until just now has none of its
// addresses, and says nothing, as the one that leads may have them.
func TestOnlyTheGroupLeaderConfirmsARelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes, _ := threeNodes(t)
		all := nodes[:]
		configure(t, all, instancesIn("a", "b"))
		testutil.Eventually(t, "each group has its list", func() bool { return listed(all, map[string]string{"a": "192.0.2.1 ", "b": "192.0.2.2 "}) })
		for _, m := range all {
			m.keeps.Store(true)
		}
		configure(t, all, instancesIn("a", "a"))
		var first *member
		testutil.Eventually(t, "b has a list without the address, and is not led by the leader of the default group", func() bool {
			first = leading(all...)
			if first == nil || !listed(all, map[string]string{"a": "192.0.2.1 ", "b": ""}) {
				return false
			}
			id, _ := first.State().GroupByName("b")
			g := first.Group(id)
			if !g.Status().Leading {
				return g.State().ListVersion >= first.State().Leaves(id)
			}
			to := all[0]
			if to == first {
				to = all[1]
			}
			t.Logf("handed over: %v", g.Transfer(t.Context(), to.Self().NodeID, "test", false))
			return false
		})
		first.keeps.Store(false)
		s := first.State()
		id, _ := s.GroupByName("b")
		if err := first.reportFreed(t.Context(), first.Group(id), s, first.Group(id).State().ListVersion); err != nil {
			t.Fatal(err)
		}
		given := func(by string) {
			t.Helper()
			if h := first.State().Holders[netip.MustParseAddr("192.0.2.2")]; h.Group != id || h.Leaving == 0 {
				t.Fatalf("the address is %+v by %s, and who leads b has not let go of it", h, by)
			}
		}
		given("the leader of the default group")
		// Nor is another member believed that does not lead.
		var follows group.Status
		testutil.Eventually(t, "the leader of b is heard", func() bool { follows = first.Group(id).Status(); return follows.LeaderID != "" })
		for _, m := range all {
			if m == first || m.Self().NodeID == follows.LeaderID {
				continue
			}
			free := freed{FreeCommand: state.FreeCommand{Group: id, Version: s.Version}, Term: follows.Term}
			if err := m.client.Call(t.Context(), first.Advertise(), pathFree, free, nil); err == nil {
				t.Error("a member that does not lead b was believed")
			}
			given("another member")
		}
		for _, m := range all {
			m.keeps.Store(false)
		}
		testutil.Eventually(t, "a has the address", func() bool { return listed(all, map[string]string{"a": "192.0.2.1 192.0.2.2 "}) })
	})
}

// A voter without a group's log does not know that it is one, and never stands for election.
func TestNewNodeVotesInAGroupWhenItHasTheLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var token pki.Token
		first, _ := startFirst(t, &token)
		testutil.Eventually(t, "founded", func() bool { return first.State().Founded() })
		all := []*member{first, joinMember(t, "lb2", first, token)}
		testutil.Eventually(t, "two voters", func() bool { return voters(first) == 2 })
		configure(t, all, instancesIn("a"))
		testutil.Eventually(t, "the group has its list", func() bool { return listed(all, map[string]string{"a": "192.0.2.1 "}) })
		id, _ := first.State().GroupByName("a")
		const entries = 200
		testutil.Eventually(t, "a long log", func() bool {
			return slices.ContainsFunc(all, func(m *member) bool {
				r := m.Group(id).Raft()
				for range 20 {
					r.Barrier(0)
				}
				return r.Barrier(0).Error() == nil && r.CommitIndex() >= entries
			})
		})
		late := joinMember(t, "lb3", first, token)
		testutil.Eventually(t, "lb3 votes in the group", func() bool { return first.SuffragesIn(id)[late.Self().NodeID] == SuffrageVoter })
		if g := late.Group(id); g == nil || g.Position().Index < entries {
			t.Error("lb3 was made a voter before it had the log")
		}
		testutil.Eventually(t, "lb3 knows it", func() bool { return late.SuffragesIn(id)[late.Self().NodeID] == SuffrageVoter })
	})
}

// The addresses of the last groups are let go before those are open: each has files to make.
func TestManyNewGroupsStayWithTheOwner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := patientNodes(t)
		names := strings.Split("a b c d e f g h", " ")
		configure(t, all, instancesIn(slices.Repeat([]string{"default"}, len(names))...))
		had := leading(all...).Self().Name
		configure(t, all, instancesIn(names...))
		for _, name := range names {
			testutil.Eventually(t, name+" has a leader with a lease", func() bool { return len(owners(all)[name]) == 1 })
			if got := owners(all)[name]; !slices.Equal(got, []string{had}) {
				t.Errorf("%s leads %s, and %s had its addresses", got, name, had)
			}
		}
	})
}
