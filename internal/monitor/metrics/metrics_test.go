package metrics

import (
	"fmt"
	"io"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

func scrape(t *testing.T, s Source) string {
	t.Helper()
	h, w := Handler(s), httptest.NewRecorder()
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)) // its errors show in the next
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	body, err := io.ReadAll(w.Body)
	if err != nil || w.Code != 200 {
		t.Fatal(w.Code, err, string(body))
	}
	has(t, string(body), `promhttp_metric_handler_errors_total{cause="gathering"} 0`)
	return string(body)
}

func has(t *testing.T, scraped string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(scraped, line+"\n") {
			t.Errorf("no %s in\n%s", line, scraped)
		}
	}
}

func source(st *api.Status, history []api.Move) Source {
	return Source{
		Status: func() api.Status { return *st }, History: func() []api.Move { return history },
		Instances: func(api.Status) []Instance { return nil }, Timings: NewTimings(),
	}
}

func TestMetrics(t *testing.T) {
	st := api.Status{
		Program: "v1", Node: api.Self{Name: "lb1"}, Cluster: api.Cluster{Leader: "lb1", Voters: 3, Reachable: 2, Tolerates: new(0), HeartbeatTimeout: 0.3},
		Groups: []api.Group{{Name: "default", Owner: "lb1", State: "owner", Term: 7, LeaseRemaining: 0.2, Addresses: []api.Address{
			{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Instance: "VI", State: "present", Announced: 12},
			{Prefix: netip.MustParsePrefix("fe80::1/64"), Instance: "VI", State: "absent", Link: "eth0"},
			{Prefix: netip.MustParsePrefix("fe80::1/64"), Instance: "VI", State: "absent", Link: "eth1"},
		}}},
		Nodes: []api.Node{{Name: "lb1", Alive: true, Eligible: true, ReportAge: 0.1, Checks: []check.InstanceReport{{
			Name: "VI", Base: 100, Effective: 98, Terms: []check.Term{{Kind: "script", Name: "lb", Known: true, Applied: -2}, {Kind: "script", Name: "new"}},
		}}}, {Name: "lb2", DiskFault: "read-only", DiskSync: 0.5, ReportAge: -1}},
		Guard:      api.Guard{Kind: "bpf-tcx", Dropped: 3},
		Problems:   []api.Problem{{Code: "guard-off", Severity: "degraded", Node: "lb1"}, {Code: "guard-off", Severity: "degraded", Node: "lb2"}},
		Announcers: []api.Announcer{{Instance: "VI", Announcer: "cloud aws", Wanted: true, Checked: time.Now(), Unready: "no", Errors: map[string]uint64{"auth": 4}}},
	}
	moves := []api.Move{{Group: "default", Seq: 1, To: "lb2", Reason: "first owner of the cluster"}, {Group: "default", Seq: 2, To: "lb1", Reason: "election: lb2 was not heard for 300ms", Gap: 0.3}}
	out := scrape(t, source(&st, moves))
	for _, want := range []string{
		`raftvip_group_owner{group="default"} 1`, `raftvip_group_term{group="default"} 7`, `raftvip_cluster_voters_reachable 2`,
		`raftvip_address_up{address="10.0.0.1",group="default",vrrp_instance="VI"} 1`, `raftvip_address_up{address="fe80::1%eth1",group="default",vrrp_instance="VI"} 0`,
		`raftvip_instance_priority{vrrp_instance="VI"} 98`, `raftvip_check_up{check="lb",kind="script",vrrp_instance="VI"} 0`, `raftvip_member_alive{member="lb2"} 0`,
		`raftvip_cluster_failures_tolerated 0`, `raftvip_member_disk_writable{member="lb2"} 0`, `raftvip_member_disk_sync_seconds{member="lb2"} 0.5`,
		`raftvip_guard_info{kind="bpf-tcx"} 1`, `raftvip_group_moves_total{group="default"} 2`, `raftvip_move_gap_seconds_count{group="default",kind="failure"} 1`,
		`raftvip_announce_here{announcer="cloud aws",vrrp_instance="VI"} 0`, `raftvip_announce_preflight_ok{announcer="cloud aws",vrrp_instance="VI"} 0`,
		`raftvip_announce_errors_total{announcer="cloud aws",class="auth",vrrp_instance="VI"} 4`, `raftvip_problems{code="guard-off",severity="degraded"} 2`,
	} {
		if !strings.Contains(out, want+"\n") {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
	if strings.Contains(out, `check="new"`) {
		t.Error("a check without a result is shown as failing")
	}
}

// A move is counted once, however often it is looked at.
func TestMovesCountOnce(t *testing.T) {
	moves := []api.Move{{Group: "g", Seq: 5, To: "a", Gap: 1}}
	h := Handler(source(&api.Status{Standalone: true}, moves))
	var out string
	for range 3 {
		moves[0].Seq++ // as when a stand-in's entry is committed after others
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		out = w.Body.String()
	}
	if !strings.Contains(out, `raftvip_move_gap_seconds_count{group="g",kind="planned"} 1`) {
		t.Error(out)
	}
}

func TestMovesBeforeTheDaemonStartedAreNotCounted(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	out := scrape(t, source(&api.Status{Node: api.Self{Started: start.Format(time.RFC3339)}}, []api.Move{
		{Group: "g", Seq: 1, To: "a", At: start.Add(-time.Hour), Reason: "election: b was not heard for 300ms"},
		{Group: "g", Seq: 2, To: "b", At: start.Add(time.Hour), Reason: "drill"},
	}))
	has(t, out, `raftvip_group_takeovers_total{group="g",reason="election"} 0`, `raftvip_group_takeovers_total{group="g",reason="drill"} 1`)
}

func TestMoveReasonGivesTheMetricsLabels(t *testing.T) {
	for text, want := range map[string]string{
		"quorum is back after 3s: b and c had not answered":          "quorum failure",
		"handed over by w, which led without owning: w is a witness": "election failure",
		"lease regained: nobody else took over":                      "regained failure",
		"fault of a: script x failed: election; best eligible b":     "fault planned",
		"b has priority 106, higher than 101 of a":                   "priority planned",
		"a is drained; best eligible b with priority 100":            "drain planned",
		"a is stopping":            "stop planned",
		"what an API client wrote": "other planned",
	} {
		if c := cause.Of(text); c.Label()+" "+string(c.Kind()) != want {
			t.Errorf("%q: %s %s, want %s", text, c.Label(), c.Kind(), want)
		}
	}
}

// A node without a cluster has checks too, and an interface that counts twice is one series.
func TestChecksOfPlainVRRP(t *testing.T) {
	st := api.Status{Standalone: true, VRRP: []api.VirtualRouter{{Instance: "VI", Check: &check.InstanceReport{Name: "VI", Terms: []check.Term{
		{Kind: "interface", Name: "eth0", Known: true, OK: true}, {Kind: "interface", Name: "eth0", Known: true, OK: true, Applied: 5},
	}}}}}
	has(t, scrape(t, source(&st, nil)), `raftvip_check_priority_change{check="eth0",kind="interface",vrrp_instance="VI"} 5`)
}

// timed is a source with a series of each metric that is no family.
func timed() (Source, *api.Status) {
	st := &api.Status{Node: api.Self{Name: "a"}, Nodes: []api.Node{
		{Name: "a", Checks: []check.InstanceReport{{Terms: []check.Term{{Kind: "script", Name: "chk"}}}}}, {Name: "b", ID: "id-b"},
	}}
	s := source(st, []api.Move{{Group: "g", Seq: 1}})
	s.Timings.RoundTrip("id-b", 2*time.Millisecond)
	s.Timings.CheckRan("chk", false, time.Second)
	return s, st
}

func TestTimingsOfRemovedChecksAndMembersAreDropped(t *testing.T) {
	s, st := timed()
	has(t, scrape(t, s), `raftvip_member_round_trip_seconds_sum{member="b"} 0.002`, `raftvip_check_duration_seconds_sum{check="chk",result="failure"} 1`)
	st.Nodes = nil
	if out := scrape(t, s); strings.Contains(out, "round_trip") || strings.Contains(out, "check_duration") {
		t.Errorf("series are left:\n%s", out)
	}
}

// The count must be visible while the reader is still stalled, when the log cannot report it.
func TestDroppedLogLines(t *testing.T) {
	want := logqueue.Dropped() + 2
	unread := logqueue.New(io.Discard)
	for range 3 {
		fmt.Fprint(unread, strings.Repeat("x", 1<<20))
	}
	has(t, scrape(t, source(&api.Status{}, nil)), fmt.Sprint("raftvip_log_dropped_lines_total ", want))
}
