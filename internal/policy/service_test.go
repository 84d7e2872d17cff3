package policy

import (
	"slices"
	"testing"
)

func down(names ...string) func(*Node) {
	return func(n *Node) {
		for _, name := range names {
			n.Failures = append(n.Failures, Failure{Source: Service, Name: name, Effect: RanksLast})
		}
	}
}

func justStarted(n *Node) { n.JustStarted = "haproxy" }

func TestServicesRankBeforePriorities(t *testing.T) {
	for name, tt := range map[string]struct {
		a, b     Node // a leads
		elected  bool // and does not own yet
		handOver bool
	}{
		"down on the owner":               {a: node("a", 255, down("x")), b: node("b", 1), handOver: true},
		"nopreempt does not keep it":      {a: node("a", 150, down("x")), b: node("b", 100, noPreempt, held, delayed(300*sec)), handOver: true},
		"a new service beats a dead one":  {a: node("a", 150, down("x")), b: node("b", 100, justStarted), handOver: true},
		"fewer services down":             {a: node("a", 150, down("x", "y")), b: node("b", 100, down("x")), handOver: true},
		"down everywhere":                 {a: node("a", 100, down("x")), b: node("b", 150, down("x"))},
		"down on the better node":         {a: node("a", 100), b: node("b", 150, down("x"))},
		"down there, a check fails here":  {a: node("a", 100, degraded), b: node("b", 150, down("x"))},
		"the served node lacks addresses": {a: node("a", 100, down("x")), b: node("b", 100, func(n *Node) { n.Coverage.Missing = 1 })},
		"the served node is drained":      {a: node("a", 100, down("x")), b: node("b", 100, drained)},
		"a fault is worse":                {a: node("a", 100, faulty("x")), b: node("b", 100, down("x")), handOver: true},
		"just started on the better node": {a: node("a", 100), b: node("b", 150, justStarted)},
		"the same after a hand-over":      {a: node("a", 100), b: node("b", 150, justStarted), elected: true},
		"both have just booted":           {a: node("a", 100, justStarted), b: node("b", 150, justStarted), elected: true, handOver: true},
	} {
		s, _ := Step(State{}, sec, "a", !tt.elected, nil)
		if _, d := Step(s, 2*sec, "a", !tt.elected, []Node{tt.a, tt.b}); d.Transfer != tt.handOver || d.Release {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestElectionPrefersANodeWhoseServiceIsUp(t *testing.T) {
	if got := Rank([]Node{node("a", 200, down("x")), node("b", 100), node("c", 150)}, ""); !slices.Equal(got, []string{"c", "b", "a"}) {
		t.Errorf("the order is %v", got)
	}
}
