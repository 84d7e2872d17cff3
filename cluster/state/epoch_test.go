package state

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

func renewal(names ...string) Renewal {
	r := Renewal{Epoch: identity.Recovery{}.Next(), At: time.Unix(1000, 0).UTC(), Reason: "recovered"}
	for _, name := range names {
		r.Nodes = append(r.Nodes, NodeRecord{ID: name + "-2", Name: name, Address: "10.0.0." + name[1:] + ":1"})
	}
	return r
}

func TestRecoveryKeepsTheOperatorsSettings(t *testing.T) {
	g := grouped(t)
	g.put("a 1 2", "b 3")
	g.do(Command{PutToken: &TokenRecord{ID: "t", Hash: "h", Expires: time.Unix(2000, 0), Uses: 1}})
	g.do(Command{Drain: &DrainCommand{NodeID: "n3", Drained: true}})
	g.do(Command{Move: &Move{Group: DefaultGroup, To: "n1"}})
	before := len(g.Moves)

	r := renewal("n2", "n3")
	n, err := g.Renew(r, 50)
	if err != nil {
		t.Fatal(err)
	}
	if n.Epoch != r.Epoch || n.Version != 50 || n.ClusterID != "c" || n.Heartbeat != g.Heartbeat || len(n.Tokens) != 1 {
		t.Errorf("%+v", n)
	}
	if last := n.Moves[len(n.Moves)-1]; len(n.Moves) != before+1 || last.Reason != "recovered" || !last.Loss {
		t.Errorf("history %+v", n.Moves)
	}
	// New identities alone are members; drained stays what was.
	if len(n.Nodes) != 2 || n.Nodes["n2-2"].Drained || !n.Nodes["n3-2"].Drained || len(n.Removed) != 3 {
		t.Errorf("nodes %+v, removed %+v", n.Nodes, n.Removed)
	}
	if len(n.Lost) != 1 || n.Lost[0].Name != "n1" || n.Lost[0].Address != "10.0.0.1:1" {
		t.Errorf("lost %+v", n.Lost)
	}
	if got, want := (&groupedState{State: n}).lists(), []string{"default:", "a: 1 2", "b: 3"}; !slices.Equal(got, want) {
		t.Errorf("lists %q, want %q", got, want)
	}
	for _, g := range n.Groups {
		if len(g.Voters) != 1 || g.Voters[0].ID != "n2-2" {
			t.Errorf("group %s begins with %+v", g.Name, g.Voters)
		}
	}
	if len(g.Lost) != 0 || len(g.Removed) != 0 || len(g.Nodes) != 3 {
		t.Error("the state of before was changed")
	}
	var b bytes.Buffer
	if err := n.Write(&b); err != nil {
		t.Fatal(err)
	}
	if again, err := Read(&b); err != nil || again.Epoch != n.Epoch {
		t.Errorf("read again: %v", err)
	}

	// A machine that is back, or one that has its place, is not looked for any more.
	joined, err := n.Apply(Command{Join: &JoinCommand{Node: NodeRecord{ID: "n1-9", Name: "n1", Address: "10.0.0.9:1"}, Trusted: true, Level: FeatureLevel}}, 51)
	if err != nil || len(joined.Lost) != 0 {
		t.Errorf("%v, lost %+v", err, joined.Lost)
	}
	// The old ones cannot come back.
	_, err = n.Apply(Command{Join: &JoinCommand{Node: g.Nodes["n1"], Trusted: true, Level: FeatureLevel}}, 51)
	refusedBy(t, err, CodeRemoved)
}

// An address was on its way from one group to another: what either group's log says of
// it may be older or newer than the state that is left. It ends up in one list.
func TestRecoveryLeavesNoAddressInTwoGroups(t *testing.T) {
	g := grouped(t)
	g.put("a 1 2", "b 3")
	a, _ := g.GroupByName("a")
	b, _ := g.GroupByName("b")
	has := func(id string, addresses ...string) *State { // the log of a group
		s := NewGroup(g.Groups[id])
		for _, text := range addresses {
			s.Instances = append(s.Instances, Instance{Name: "vi_" + text, Addresses: []Address{{Prefix: netip.MustParsePrefix("192.0.2." + text + "/24")}}})
		}
		s.ListVersion, s.Moves = 1000, []Move{{Seq: 1, To: "n1"}}
		return s
	}
	g.put("a 1", "b 2 3") // 2 is leaving a
	n, err := g.Renew(renewal("n2"), 50)
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[netip.Addr]string)
	for id, was := range map[string]*State{a: has(a, "1", "2"), b: has(b, "1", "2", "3")} {
		s := n.RenewGroup(id, was, 7)
		if s.ListVersion != 50 || s.Version != 7 || s.Group != id || len(s.Moves) != 1 {
			t.Errorf("%+v", s)
		}
		for _, in := range s.Instances {
			for _, x := range in.Addresses {
				if other, twice := seen[x.Prefix.Addr()]; twice {
					t.Errorf("%s is in the lists of %s and %s", x.Prefix, other, id)
				}
				seen[x.Prefix.Addr()] = id
			}
		}
	}
	if len(seen) != 3 || seen[netip.MustParseAddr("192.0.2.2")] != b {
		t.Errorf("addresses %v", seen)
	}
}

// A cluster that worked at an older level begins its epoch at one that knows of them.
func TestRecoveryRaisesAnOldFeatureLevel(t *testing.T) {
	s := New()
	s, err := s.Apply(Command{Found: &BootstrapCommand{ClusterID: "c", Node: NodeRecord{ID: "n1", Name: "n1", Address: "10.0.0.1:1"}, Heartbeat: time.Second,
		Instances: []Instance{{Name: "vi", Group: "a", Addresses: []Address{{Prefix: netip.MustParsePrefix("192.0.2.1/24")}}}}}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	n, err := s.Renew(renewal("n1"), 2)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := (&groupedState{State: n}).lists(), []string{"default:", "a: 1"}; n.Level != epochLevel || n.Format != formatOf(epochLevel) || !slices.Equal(got, want) {
		t.Errorf("level %d, lists %q, want %q", n.Level, got, want)
	}
}
