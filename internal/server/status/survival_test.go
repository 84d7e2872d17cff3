package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

func TestNumberOfFailuresTolerated(t *testing.T) {
	for _, c := range []struct {
		name   string
		groups []reserve
		want   int
	}{
		{"three voters", []reserve{{voters: 3, able: 3}}, 1},
		{"one of three cannot vote", []reserve{{voters: 3, able: 2}}, 0},
		{"no majority", []reserve{{voters: 3, able: 1}}, 0},
		{"five voters", []reserve{{voters: 5, able: 5}}, 2},
		{"one of five cannot vote", []reserve{{voters: 5, able: 4}}, 1},
		{"the weakest group decides", []reserve{{voters: 3, able: 3}, {voters: 2, able: 2}}, 0},
		{"two nodes and a witness", []reserve{{voters: 3, able: 3, serves: true, owners: 2}}, 1},
		{"the standby is in fault", []reserve{{voters: 3, able: 3, serves: true, owners: 1}}, 0},
	} {
		if got := survives(c.groups); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestNothingIsPromisedIfTheVotersAreUnknown(t *testing.T) {
	if got := new(Reporter).tolerates(api.Status{Cluster: api.Cluster{Voters: 3}}, nil); got != nil {
		t.Errorf("survives the loss of %d", *got)
	}
}

func TestFaultsThatPreventAFailoverAreCountedAndReported(t *testing.T) {
	s := &state.State{Nodes: map[string]state.NodeRecord{"a": {Name: "a"}, "b": {Name: "b"}, "c": {Name: "c"}}, Groups: map[string]state.GroupRecord{"g1": {Name: "web"}}}
	unheard := func(by, node, group string) cluster.Report {
		return cluster.Report{NodeID: by, Unheard: []cluster.Unheard{{Node: node, Group: group}}}
	}
	for _, c := range []struct {
		name          string
		reports       []cluster.Report
		silent        []string
		findings      []identity.Finding
		able, warning string
	}{
		{name: "healthy", able: "abc"},
		{name: "silent", silent: []string{"b"}, able: "ac"},
		{name: "rolled back", findings: []identity.Finding{{Node: "c", Kind: identity.FindingRolledBack}}, able: "ab"},
		{name: "read-only", reports: []cluster.Report{{NodeID: "c", Disk: store.DiskHealth{Fault: "read-only"}}}, able: "ab"},
		{name: "slow", reports: []cluster.Report{{NodeID: "c", Disk: store.DiskHealth{Sync: 501 * time.Millisecond}}}, able: "abc", warning: "c has a slow disk: a write takes 500ms"},
		{name: "cut between followers", reports: []cluster.Report{unheard("b", "c", ""), unheard("c", "b", "")}, able: "ab", warning: "b cannot reach c"},
		{name: "absent from a group", reports: []cluster.Report{unheard("a", "b", "g1")}, able: "ac", warning: "b does not take part in group web"},
	} {
		st := api.Status{
			Cluster: api.Cluster{Voters: 3, Reachable: 3}, Findings: c.findings,
			Nodes: []api.Node{{ID: "a", Name: "a"}, {ID: "b", Name: "b"}, {ID: "c", Name: "c"}},
		}
		var reports []cluster.SeenReport
		for _, r := range c.reports {
			reports = append(reports, cluster.SeenReport{Report: r})
		}
		addDiskHealth(st.Nodes, reports)
		if got := strings.Join(slices.Sorted(maps.Keys(ableNodes(st, c.silent, reports))), ""); got != c.able {
			t.Errorf("%s: %s could vote, want %s", c.name, got, c.able)
		}
		facts := verdict.Facts{State: s}
		for _, r := range reports {
			r.Level = state.FeatureLevel
			facts.Voting = append(facts.Voting, votingFacts(r))
		}
		found := problemsOf(facts)
		if got := strings.Trim(fmt.Sprint(found), "[]"); !strings.HasPrefix(got, c.warning) || c.warning == "" && got != "" {
			t.Errorf("%s: warnings %q, want %q", c.name, got, c.warning)
		}
	}
}

func TestNodeThatOnlyAnswersHeartbeatsCannotVote(t *testing.T) {
	st := api.Status{Nodes: []api.Node{{ID: "a", ReportAge: 1, Alive: true}, {ID: "b", ReportAge: 20}, {ID: "c", ReportAge: 20, Answers: true}}}
	if able := slices.Sorted(maps.Keys(ableNodes(st, nil, nil))); !slices.Equal(able, []string{"a", "c"}) {
		t.Errorf("%q can vote", able)
	}
}
