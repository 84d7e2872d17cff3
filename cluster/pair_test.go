package cluster

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

// pairOfAB returns the facts of leader a, for these members. b responds unless it is dead.
func pairOfAB(members string, dead bool) pairFacts {
	s := state.New()
	s.Tiebreak.Mode = state.TiebreakLAN
	s.Pair = state.Pair{Series: 5, Nodes: [2]string{"a", "b"}, Tiebreak: s.Tiebreak}
	for _, id := range strings.Fields(members) {
		s.Nodes[id] = state.NodeRecord{ID: id, Name: id, Address: id}
	}
	up := func(id string) bool { return id != "b" || !dead }
	saved := pair.Condition{Series: 5}
	return pairFacts{state: s, self: "a", alive: up, current: up, status: pair.Status{Pair: s.Pair, Own: saved, Peer: saved}}
}

func TestThirdVoterExistsOnlyInAPair(t *testing.T) {
	removed := func(f *pairFacts) { f.state.Removed["b"] = state.RemovedNode{} }
	holds := func(f *pairFacts) { f.status.Own.Stance = pair.Holder }
	for name, tt := range map[string]struct {
		members, servers string // c is a nonvoter
		dead             bool
		changes          []func(*pairFacts)
		want             string
	}{
		"both have the record":        {"a b", "a b", false, nil, "+tiebreak.5"},
		"the peer lacks the record":   {"a b", "a b", false, []func(*pairFacts){func(f *pairFacts) { f.status.Peer.Series = 0 }}, ""},
		"b may still stand in":        {"a b", "a b", true, nil, ""},
		"the same before a promotion": {"a b c", "a b c", true, nil, ""},
		"a settled pair":              {"a b", "a b tiebreak.5", false, nil, ""},
		"an older pair":               {"a b", "a b tiebreak.2", false, nil, "-tiebreak.2"},
		"an older pair, b is down":    {"a b", "a b tiebreak.2", true, nil, ""},
		"a third node has caught up":  {"a b c", "a b c tiebreak.5", false, nil, "-tiebreak.5"},
		"and is promoted next":        {"a b c", "a b c", false, nil, "+c"},
		"a third node, b is down":     {"a b c", "a b c tiebreak.5", true, nil, ""},
		"b leaves":                    {"a", "a b tiebreak.5", false, []func(*pairFacts){holds}, "-tiebreak.5"},
		"the holder removes dead b":   {"a", "a b tiebreak.5", true, []func(*pairFacts){removed, holds}, "-b"},
		"no other leader does":        {"a", "a b tiebreak.5", true, []func(*pairFacts){removed}, ""},
		"the holder is left":          {"a", "a tiebreak.5", true, []func(*pairFacts){removed, holds}, "-tiebreak.5"},
	} {
		f := pairOfAB(tt.members, tt.dead)
		for _, change := range tt.changes {
			change(&f)
		}
		var c raft.Configuration
		for _, id := range strings.Fields(tt.servers) {
			server := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}
			if id == "c" {
				server.Suffrage = raft.Nonvoter
			}
			c.Servers = append(c.Servers, server)
		}
		got := ""
		for _, change := range f.withThirdVoter(c, raftChanges(f.state, "a", c, map[string]SeenReport{"c": {}}, f.current)) {
			got += map[bool]string{false: "+", true: "-"}[change.remove] + string(change.server.ID)
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestNewPairNeedsBothNodes(t *testing.T) {
	both := []string{"a", "b"}
	if c := pairOfAB("a b", false).pairCommand(both, true); c != nil {
		t.Errorf("a settled pair is replaced: %+v", c)
	}
	for name, change := range map[string]func(*pairFacts){
		"another setting": func(f *pairFacts) { f.state.Tiebreak.Mode = state.TiebreakOwner },
		"another node":    func(f *pairFacts) { f.state.Pair.Nodes[1] = "old" },
		"a lost record":   func(f *pairFacts) { f.status.Peer.Lost = 5 },
	} {
		up, down := pairOfAB("a b", false), pairOfAB("a b", true)
		change(&up)
		change(&down)
		if c := up.pairCommand(both, true); c == nil || !slices.Equal(c.Nodes, both) {
			t.Errorf("%s: %+v", name, c)
		}
		if down.pairCommand(both, true) != nil || up.pairCommand(both, false) != nil {
			t.Errorf("%s: the third voter ends while a group needs it", name)
		}
	}
}

func TestAddressChangesItsGroupOnlyWithThePeer(t *testing.T) {
	c := raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "tiebreak.5"}}}
	in := func(group string) *state.Configuration {
		return &state.Configuration{Instances: []state.Instance{{Name: "V", Group: group, Addresses: []state.Address{{Prefix: netip.MustParsePrefix("192.0.2.1/24")}}}}}
	}
	for _, tt := range []struct {
		mode        state.TiebreakMode
		dead, waits bool
	}{{state.TiebreakLAN, true, true}, {state.TiebreakLAN, false, false}, {state.TiebreakOwner, true, false}} {
		f := pairOfAB("a b", tt.dead)
		f.state.ClusterID, f.state.Level, f.state.Instances = "cluster", state.BaseLevel, in("").Instances
		f.state.Pair.Tiebreak.Mode, f.status.Active, f.status.InTouch = tt.mode, true, !tt.dead
		if err := f.refuseRegrouping(state.Command{Configure: in("V")}); (err != nil) != tt.waits || f.peerMayStandIn(c) != tt.waits {
			t.Errorf("%+v: %v; the peer may stand in: %t", tt, err, f.peerMayStandIn(c))
		}
		if err := f.refuseRegrouping(state.Command{Configure: in("")}); err != nil {
			t.Errorf("%+v: the address stays in its group: %v", tt, err)
		}
	}
}

func TestClusterThatShrinksToAPairGetsTiebreakOwner(t *testing.T) {
	f := pairOfAB("a b c", false)
	f.state.ClusterID = "cluster"
	grown, err := f.state.Apply(state.Command{Pair: f.pairCommand([]string{"a", "b", "c"}, false)}, 9)
	if err != nil || grown.Tiebreak.Mode != state.TiebreakOwner || grown.Pair.Series != 0 {
		t.Errorf("%+v, %v", grown, err)
	}
}
