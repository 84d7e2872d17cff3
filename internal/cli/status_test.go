package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// TestStatusText: what is printed of the voters and of the owner fits together.
func TestStatusText(t *testing.T) {
	for _, tt := range []struct {
		c    api.Cluster
		want string
	}{
		{api.Cluster{Voters: 3, Reachable: 3, Tolerates: new(1)}, "3 voters, survives the loss of 1"},
		{api.Cluster{Voters: 3, Reachable: 2, Tolerates: new(0)}, "3 voters, 2 reachable, survives no further loss"},
		{api.Cluster{Voters: 5, Reachable: 4, Tolerates: new(1)}, "5 voters, 4 reachable, survives the loss of 1"},
		{api.Cluster{Voters: 1, Reachable: 1, Tolerates: new(0)}, "1 voter, survives no further loss"},
		{api.Cluster{Voters: 3}, "3 voters"},
	} {
		if got := votersText(api.Status{Cluster: tt.c}, "voter"); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
	var out strings.Builder
	printGroup(&out, api.Group{Unknown: true, Why: "lb2 does not say", State: "standby"})
	if got := out.String(); !strings.HasPrefix(got, "owner     unknown to this node\nwhy       lb2 does not say\n") {
		t.Errorf("got %q", got)
	}
	out.Reset()
	if printNodes(&out, api.Status{Nodes: []api.Node{{Name: "lb1"}}}, withRoles); !strings.HasPrefix(out.String(), "NODE ") {
		t.Errorf("node list begins with %q", out.String())
	}
	if strings.Contains(out.String(), "PRIORITY") {
		t.Errorf("priorities of nodes that have none of their own:\n%s", out.String())
	}
	why := unownedWhy([]api.Group{
		{Name: "a", Why: "no quorum", Addresses: make([]api.Address, 1)}, {Name: "b", Owner: "lb1", Why: "it is the best", Addresses: make([]api.Address, 1)},
		{Name: "c", Why: "no quorum", Addresses: make([]api.Address, 1)}, {Name: "d", Why: "a check failed", Addresses: make([]api.Address, 1)}, {Name: "e", Why: "no quorum"},
	})
	if !slices.Equal(why, []string{"a, c: no quorum", "d: a check failed"}) {
		t.Errorf("why nobody owns: %q", why)
	}
	st := api.Status{
		Groups: []api.Group{{Name: "a"}, {Name: "b", Nodes: []api.GroupNode{{Name: "lb1", Priority: 120, Arithmetic: "120"}}}},
		Nodes:  []api.Node{{Name: "lb1"}},
	}
	if err := keepGroup(&st, "b"); err != nil || st.Nodes[0].Arithmetic != "120" {
		t.Errorf("priority in one group: %+v, %v", st.Nodes, err)
	}
	for _, tt := range []struct {
		m    api.Move
		want string
	}{
		{api.Move{From: "a", To: "b", Gap: 0.296, GapLeast: 0.026}, "26ms to 296ms"},
		{api.Move{From: "a", To: "b", Gap: 0.003, GapLeast: 0.003}, "3ms"},
		{api.Move{From: "a", To: "b", Gap: 0.2}, "up to 200ms"},
		{api.Move{From: "a", To: "b"}, "unknown"},
		{api.Move{To: "b"}, "-"},
		{api.Move{From: "a"}, "-"},
	} {
		if got := gapText(tt.m); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.m, got, tt.want)
		}
	}
}

func TestStatusShowsAnIdentityProblemOnce(t *testing.T) {
	const text = "its identity was moved to another machine"
	st := api.Status{
		Node: api.Self{Name: "lb2", ID: "id2"}, Phase: text, Cluster: api.Cluster{ID: "c1"},
		Findings: []identity.Finding{{Node: "id2", Kind: identity.FindingMoved, Text: text}},
		Groups:   []api.Group{{Name: "default", Unknown: true, Why: text}},
		Nodes:    []api.Node{{Name: "lb2", ID: "id2", Alive: true, Why: "fault: " + text}},
	}
	verdict.Judge(&st, time.Now(), &verdict.Facts{State: state.New(), File: &config.Config{}, LogFaults: []string{"this node does not take part: " + text}})
	var out strings.Builder
	if err := printStatus(&out, st, false, true); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out.String(), text); n != 1 {
		t.Errorf("the problem is shown %d times:\n%s", n, &out)
	}
	if st.Groups[0].Why != text {
		t.Errorf("the caller's status was changed: %q", st.Groups[0].Why)
	}
}

func TestStatusPrintsEachProblemOnce(t *testing.T) {
	st := api.Status{Standalone: true, Node: api.Self{Name: "lb1"}, Config: api.Config{Rival: "keepalived runs"}, Guard: api.Guard{Warnings: []string{"weak"}}}
	verdict.Judge(&st, time.Now(), nil)
	var out strings.Builder
	if err := printStatus(&out, st, false, true); err != nil {
		t.Fatal(err)
	}
	if want := "degraded: there is no virtual address; keepalived runs\nhint: " + st.Problems[0].Fix.String() + "\nwarning: weak\n\n"; !strings.HasPrefix(out.String(), want) {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}

func TestHistoryLinesAreInOrder(t *testing.T) {
	at := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	var out strings.Builder
	printHistory(&out, []api.Move{{Seq: 3, At: at, Loss: true}, {Seq: 2, At: at.Add(time.Second), To: "lb1"}}, false)
	if rows := slices.Collect(strings.Lines(out.String()))[1:]; len(rows) != 2 || !slices.IsSorted(rows) {
		t.Errorf("the first column is out of order:\n%s", &out)
	}
}
