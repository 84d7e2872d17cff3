package verdict

import (
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestWhatARollingRestartAwaits(t *testing.T) {
	fault := func(s *api.Status) { s.Nodes[0].Eligible, s.Nodes[0].Why = false, "haproxy is down" }
	for name, tt := range map[string]struct {
		change          func(*api.Status)
		allowIneligible bool
		want            string
	}{
		"a pair":              {change: func(*api.Status) {}},
		"a single node":       {change: func(s *api.Status) { s.Cluster.Voters, s.Cluster.Reachable = 1, 1 }},
		"four of five":        {change: func(s *api.Status) { s.Cluster.Voters, s.Cluster.Reachable, s.Cluster.Tolerates = 5, 4, new(1) }},
		"no cluster":          {change: func(s *api.Status) { *s = api.Status{Standalone: true} }},
		"a witness":           {change: func(s *api.Status) { fault(s); s.Nodes[0].Role = "witness" }},
		"a database's backup": {change: func(s *api.Status) { fault(s); s.Nodes[0].Unselected = true }},
		"an accepted fault":   {change: fault, allowIneligible: true},
		"a fault":             {change: fault, want: "lb1 cannot own: haproxy is down"},
		"a joiner":            {change: func(s *api.Status) { s.Nodes = nil }, want: "lb1 has no vote"},
		"no leader":           {change: func(s *api.Status) { s.Cluster.Leader = "" }, want: "lb1 knows no leader"},
		"no report":           {change: func(s *api.Status) { s.Nodes[0].Alive = false }, want: "the leader has no report of lb1"},
		"two of three":        {change: func(s *api.Status) { s.Cluster.Voters = 3 }, want: "only 2 of 3 voters answer"},
		"a new tie-breaker":   {change: func(s *api.Status) { s.Tiebreak = &api.Tiebreak{Pending: true} }, want: "the pair's tie-breaker is not in force"},
		"a start-up delay":    {change: func(s *api.Status) { s.Problems = []api.Problem{{Code: "startup-delay", Text: "lb1 waits"}} }, want: "lb1 waits"},
	} {
		st := api.Status{
			Node: api.Self{ID: "1", Name: "lb1"}, Cluster: api.Cluster{Leader: "lb2", Voters: 2, Reachable: 2, Tolerates: new(0)},
			Nodes: []api.Node{{ID: "1", Name: "lb1", Role: "voter", Alive: true, Eligible: true}},
		}
		tt.change(&st)
		if got := Awaited(st, tt.allowIneligible); got != tt.want {
			t.Errorf("%s: Awaited = %q, want %q", name, got, tt.want)
		}
	}
}
