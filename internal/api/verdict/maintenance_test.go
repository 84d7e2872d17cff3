package verdict

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestOnlyWhatADrainExplainsIsMaintenance(t *testing.T) {
	type status = *api.Status
	const (
		planned    = "degraded: maintenance: lb2 has been drained since 2026-03-01T14:05:00Z; lb1 serves 192.0.2.10; "
		noFailover = planned + "no failover is possible meanwhile"
	)
	silent := func(node int) func(status) {
		return func(s status) {
			s.Nodes[node].Alive, s.Nodes[node].ReportAge = false, 60
			s.Cluster.Reachable--
		}
	}
	justSilent := func(name string) func(status) {
		return func(s status) { s.Cluster.Reachable, s.Cluster.Silent = 2, []string{name} }
	}
	serviceDown := func(node int) func(status) {
		return func(s status) {
			s.Groups[0].Nodes[node].Services = []api.Service{{Name: "haproxy", State: api.ServiceDown}}
		}
	}
	thirdCanOwn := func(s status) {
		s.Nodes[2].Role, s.Groups[0].Nodes[2].Eligible, s.Cluster.Tolerates = "voter", true, new(1)
	}
	pair := func(away api.AwayPeer, problems ...api.TiebreakProblem) func(status) {
		return func(s status) {
			s.Nodes, s.Groups[0].Nodes, s.Cluster.Voters = s.Nodes[:2], s.Groups[0].Nodes[:2], 2
			s.Tiebreak = &api.Tiebreak{Away: &away, Problems: append([]api.TiebreakProblem{{What: "AWAY"}}, problems...)}
		}
	}
	awaiting := func(node string) func(status) {
		return func(s status) {
			pair(api.AwayPeer{})(s)
			s.Tiebreak = &api.Tiebreak{Pending: true, Problems: []api.TiebreakProblem{{What: "UNTESTED", Awaits: []string{node}}}}
		}
	}
	for _, c := range []struct {
		name        string
		changes     []func(status)
		want        string
		maintenance bool
	}{
		{"it runs", nil, noFailover, true},
		{"its service is stopped", []func(status){serviceDown(1)}, noFailover, true},
		{"it is off", []func(status){silent(1)}, noFailover, true},
		{"it has only just gone", []func(status){justSilent("lb2")}, noFailover, true},
		{"it is off in a pair", []func(status){pair(api.AwayPeer{Name: "lb2"})}, noFailover, true},
		{"it has just booted in a pair", []func(status){awaiting("lb2")}, noFailover, true},
		{"a warning is no fault", []func(status){func(s status) { s.Nodes[0].ClockOffset = 60 }}, noFailover, true},
		{"a third node can own", []func(status){thirdCanOwn, serviceDown(1)}, planned + "a failover is still possible", true},
		{"no daemon saw it begin", []func(status){func(s status) { s.Nodes[1].DrainedSince = time.Time{} }},
			"degraded: maintenance: lb2 is drained; lb1 serves 192.0.2.10; no failover is possible meanwhile", true},

		{"nothing is missing", []func(status){thirdCanOwn}, "healthy: lb1 serves 192.0.2.10", false},
		{"the owner's service is down", []func(status){serviceDown(0), serviceDown(1)}, "outage: service haproxy is down on the owner lb1", false},
		{"the owner's check fails", []func(status){serviceDown(1), func(s status) { s.Nodes[0].Checks[0].Terms[0].OK = false }},
			"degraded: script chk fails on the owner lb1", false},
		{"the witness is off", []func(status){silent(2)}, "degraded: the cluster survives no further loss: w does not respond", false},
		{"the witness has only just gone", []func(status){justSilent("w")}, "degraded: the cluster survives no further loss: 2 of 3 nodes answer", false},
		{"the third node's service is down", []func(status){thirdCanOwn, serviceDown(1), serviceDown(2)}, "degraded: service haproxy is down on w", false},
		{"its guard is off", []func(status){func(s status) { s.Nodes[1].Guard = "off" }},
			"degraded: lb2 runs with guard off: if its daemon dies or freezes, two nodes may answer", false},
		{"it runs, and the pair cannot connect", []func(status){pair(api.AwayPeer{Name: "lb2", Runs: true})}, "degraded: AWAY", false},
		{"the owner has not tested the tie-breaker", []func(status){awaiting("lb1")}, "degraded: UNTESTED", false},
		{"the register is gone too", []func(status){pair(api.AwayPeer{Name: "lb2"}, api.TiebreakProblem{What: "REGISTER"})}, "degraded: REGISTER", false},
	} {
		st := healthy()
		st.Nodes[1].Drained, st.Nodes[1].DrainedSince = true, time.Date(2026, 3, 1, 14, 5, 0, 0, time.UTC)
		st.Groups[0].Nodes[1], st.Cluster.Tolerates = api.GroupNode{Name: "lb2", Why: "is drained"}, new(0)
		for _, change := range c.changes {
			change(&st)
		}
		Judge(&st, time.Now(), nil)
		if got := st.Health; worstCause(st) != c.want || (got.Maintenance != nil) != c.maintenance {
			t.Errorf("lb2 is drained, and %s: Judge gives %q with maintenance %+v, want %q with maintenance %v", c.name, got, got.Maintenance, c.want, c.maintenance)
		}
	}
}
