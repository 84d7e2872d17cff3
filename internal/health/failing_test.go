package health

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/policy"
)

func TestEachSignalBecomesOneFailure(t *testing.T) {
	in := check.InstanceReport{Terms: []check.Term{
		{Kind: check.KindScript, Name: "passes", Known: true, OK: true},
		{Kind: check.KindScript, Name: "s", Known: true, Weight: -20},
		{Kind: check.KindProcess, Name: "p", Known: true},
		{Kind: check.KindFile, Name: "f", Known: true},
		{Kind: check.KindInterface, Name: "eth1", Known: true},
		{Kind: check.KindURL, Name: "http://localhost/primary", Known: true, SelectsOwner: true},
	}}
	got := GroupReport{Check: check.Report{Instances: []check.InstanceReport{in, in}}, Services: []api.Service{
		{Name: "nginx", State: api.ServiceNew}, {Name: "haproxy", State: api.ServiceDown}, {Name: "http://localhost/", State: api.ServiceDown, Unnoticed: 2},
	}}.Failures()
	want := policy.Failures{
		{Source: policy.URL, Name: "http://localhost/", Effect: policy.RanksLast, Unnoticed: 3 * time.Second},
		{Source: policy.URL, Name: "http://localhost/primary", Effect: policy.Unselected},
		{Source: policy.File, Name: "f", Effect: policy.MayNotOwn},
		{Source: policy.Link, Name: "eth1", Effect: policy.MayNotOwn},
		{Source: policy.Process, Name: "p", Effect: policy.MayNotOwn},
		{Source: policy.Script, Name: "s", Effect: policy.LowersPriority},
		{Source: policy.Service, Name: "haproxy", Effect: policy.RanksLast},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestCheckOfAPortDoesNotClearAFailingScript(t *testing.T) {
	passed := time.Now()
	script := check.InstanceReport{Terms: []check.Term{{Kind: check.KindScript, Name: "ping", Known: true, LastPassed: passed}}}
	for url, want := range map[string]time.Time{"https://127.0.0.1/": {}, "tcp://127.0.0.1:6379": passed} {
		h := GroupReport{Check: check.Report{Instances: []check.InstanceReport{script}}, Services: []api.Service{{Name: url, State: api.ServiceUp}}}
		if got := h.lastWorked().Barring; !got.Equal(want) {
			t.Errorf("with %s, the failure dates from %v, want %v", url, got, want)
		}
	}
}

func TestStartupDelayHoldsBackOnlyItsOwnGroup(t *testing.T) {
	yes := func(string) bool { return true }
	for _, tt := range []struct {
		instanceOfGroup string
		delayed         bool
		want            string
	}{{"V", true, "VRRP router"}, {"V", false, ""}, {"without VRRP", true, ""}} {
		s := &state.State{Nodes: map[string]state.NodeRecord{"a": {Name: "a"}}, Instances: []state.Instance{{Name: tt.instanceOfGroup}}}
		reports := map[string]Seen{"a": {Known: true, NodeReport: NodeReport{VRRP: map[string]VirtualRouter{"V": {Delayed: tt.delayed}}}}}
		if got := Candidates(s, state.DefaultGroup, "a", reports, yes, yes, false)[0].JustStarted; got != tt.want {
			t.Errorf("%+v: JustStarted = %q", tt, got)
		}
	}
}

func TestNodeThatWaitsGetsNoMoveBeforeAReadyOne(t *testing.T) {
	s := &state.State{Nodes: map[string]state.NodeRecord{"a": {}, "b": {}, "c": {}}, Instances: []state.Instance{{Name: "V"}}}
	report := func(priority int, waits bool) Seen {
		return Seen{Known: true, NodeReport: NodeReport{
			GroupReport: GroupReport{Check: check.Report{Ready: true, Priority: priority}}, VRRP: map[string]VirtualRouter{"V": {Waits: waits}},
		}}
	}
	yes := func(string) bool { return true }
	nodes := Candidates(s, state.DefaultGroup, "a", map[string]Seen{"a": report(150, false), "b": report(140, true), "c": report(130, false)}, yes, yes, false)
	if got, want := policy.Rank(nodes, "a"), []string{"a", "c", "b"}; !slices.Equal(got, want) {
		t.Errorf("Rank = %v, want %v", got, want)
	}
	if harm, harmful := policy.HarmOfLeaving(nodes[:2], "a"); !harmful {
		t.Errorf("HarmOfLeaving beside a node that waits = %+v, false", harm)
	}
}
