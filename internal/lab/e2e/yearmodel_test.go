package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

// A yearNode is what must hold of one member.
type yearNode struct{ running, witness, drained bool }

// A yearModel is what an operator has made of a cluster: every node that runs must say so.
type yearModel struct {
	members  map[string]yearNode // by name
	vips     map[netip.Addr]bool
	separate bool // two instances, each with an owner of its own
}

// running are the names of the members that run, or of all.
func (m yearModel) running(all bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.members)), func(name string) bool { return !all && !m.members[name].running })
}

// quorum tells whether a majority would run with so many members less.
func (m yearModel) quorum(less int) bool { return 2*(len(m.running(false))-less) > len(m.members) }

// fit are the members that may own.
func (m yearModel) fit() []string {
	return slices.DeleteFunc(m.running(false), func(name string) bool { return m.members[name].witness || m.members[name].drained })
}

// differs says what a status tells that is not so, or is nil.
func (m yearModel) differs(st api.Status) error {
	var want, got []string
	for name, n := range m.members {
		want = append(want, fmt.Sprintf("%s witness=%v drained=%v", name, n.witness, n.drained))
	}
	for _, n := range st.Nodes {
		if n.Role != "voter" && n.Role != "witness" {
			return fmt.Errorf("%s is %s", n.Name, n.Role)
		}
		got = append(got, fmt.Sprintf("%s witness=%v drained=%v", n.Name, n.Role == "witness", n.Drained))
	}
	if err := sameSet("members", got, want); err != nil {
		return err
	}
	want, got = nil, nil
	for a := range m.vips {
		want = append(want, a.String())
	}
	fit := m.fit()
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			got = append(got, a.Prefix.Addr().String())
		}
		switch {
		case m.quorum(0) && g.Voters != len(m.members):
			return fmt.Errorf("%d vote in group %s, not %d", g.Voters, g.Name, len(m.members))
		case len(g.Addresses) == 0:
		case !m.quorum(0) && g.Owner != "":
			return fmt.Errorf("%s owns %s without a quorum", g.Owner, g.Name)
		case m.quorum(0) && len(fit) > 0 && !slices.Contains(fit, g.Owner):
			return fmt.Errorf("owner of %s is %q, not one of %v: %s", g.Name, g.Owner, fit, g.Why)
		}
	}
	switch {
	case (st.Cluster.Leader != "") != m.quorum(0):
		return fmt.Errorf("leader %q, quorum %v", st.Cluster.Leader, m.quorum(0))
	case m.quorum(0) && st.Cluster.Voters != len(m.members):
		return fmt.Errorf("%d vote, not %d", st.Cluster.Voters, len(m.members))
	case (len(st.Groups) > 1) != m.separate:
		return fmt.Errorf("%d groups, separate %v", len(st.Groups), m.separate)
	case len(st.Findings) > 0:
		return fmt.Errorf("findings %+v", st.Findings)
	}
	return sameSet("addresses", got, want)
}

func sameSet(what string, got, want []string) error {
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s are %s; must be %s", what, strings.Join(got, ", "), strings.Join(want, ", "))
	}
	return nil
}

// TestYearModelDetectsAWrongStatus: what the model holds against a status.
func TestYearModelDetectsAWrongStatus(t *testing.T) {
	m := yearModel{
		members: map[string]yearNode{"a": {running: true}, "b": {running: true, drained: true}, "w": {running: true, witness: true}},
		vips:    map[netip.Addr]bool{vip4: true},
	}
	well := func() api.Status {
		return api.Status{
			Cluster: api.Cluster{Leader: "a", Voters: 3},
			Nodes:   []api.Node{{Name: "a", Role: "voter"}, {Name: "b", Role: "voter", Drained: true}, {Name: "w", Role: "witness"}},
			Groups:  []api.Group{{Name: "default", Owner: "a", Voters: 3, Addresses: []api.Address{{Prefix: netip.PrefixFrom(vip4, 24)}}}},
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*api.Status)
		says   string
	}{
		{"as it is", func(*api.Status) {}, ""},
		{"a member too many", func(s *api.Status) { s.Nodes = append(s.Nodes, api.Node{Name: "x", Role: "voter"}) }, "members are"},
		{"a drained owner", func(s *api.Status) { s.Groups[0].Owner = "b" }, "not one of [a]"},
		{"nobody owns", func(s *api.Status) { s.Groups[0].Owner = "" }, "not one of [a]"},
		{"an address is lost", func(s *api.Status) { s.Groups[0].Addresses = nil }, "addresses are"},
		{"no leader", func(s *api.Status) { s.Cluster.Leader = "" }, "leader"},
		{"a vote too many", func(s *api.Status) { s.Cluster.Voters = 4 }, "4 vote"},
		{"a group lacks a vote", func(s *api.Status) { s.Groups[0].Voters = 2 }, "2 vote in group"},
		{"a second group", func(s *api.Status) { s.Groups = append(s.Groups, api.Group{Voters: 3}) }, "2 groups"},
	} {
		st := well()
		tt.change(&st)
		err := m.differs(st)
		if (err == nil) != (tt.says == "") || err != nil && !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.says)
		}
	}
	m.members["a"], m.members["b"] = yearNode{}, yearNode{drained: true}
	if err := m.differs(well()); err == nil || !strings.Contains(err.Error(), "without a quorum") {
		t.Errorf("an owner without a quorum: %v", err)
	}
}

// TestYearScenarioCoversTheOperationsGuide: what the operations page begins with is what the year does.
func TestYearScenarioCoversTheOperationsGuide(t *testing.T) {
	page := string(get[[]byte](t)(os.ReadFile("../../../docs/operations.md")))
	verbs := string(get[[]byte](t)(os.ReadFile("yearverbs_netns_test.go"))) + string(get[[]byte](t)(os.ReadFile("year_netns_test.go")))
	table, _, ok := strings.Cut(page, "\n## ")
	commands := regexp.MustCompile("`raftvip ([^`]+)`").FindAllStringSubmatch(table, -1)
	if !ok || len(commands) < 10 {
		t.Fatalf("%d commands in the first part of the page", len(commands))
	}
	for _, m := range commands {
		var words []string
		for _, w := range strings.Fields(m[1])[:min(2, len(strings.Fields(m[1])))] {
			if w == strings.ToLower(w) && !strings.ContainsAny(w, "./") {
				words = append(words, strconv.Quote(w))
			}
		}
		in := strings.Join(words, ", ")
		if special := map[string]string{`"status"`: "status(", `"join"`: ".Join("}[in]; special != "" {
			in = special
		}
		if !strings.Contains(verbs, in) {
			t.Errorf("raftvip %s: the year does not do it (%s)", m[1], in)
		}
	}
}
