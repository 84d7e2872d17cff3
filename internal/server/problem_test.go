package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/doctor"
)

func TestProblemRenderings(t *testing.T) {
	p := problem{link: "eth0", serious: true, what: "it is broken", fix: "repair it"}
	if got, want := p.warning(), "it is broken; repair it"; got != want {
		t.Errorf("warning %q, want %q", got, want)
	}
	if got, want := p.trouble(), (doctor.Trouble{Interface: "eth0", Serious: true, Seen: p.what, Do: p.fix}); got != want {
		t.Errorf("trouble %+v, want %+v", got, want)
	}
	p.what, p.fix = "a\x1b[2J", strings.Repeat("x", 1000)
	if err := (doctor.Facts{Troubles: asTroubles([]problem{p})}).Validate(); err != nil {
		t.Errorf("doctor would reject the report: %v", err)
	}
}

func TestIdentityProblemIsWarnedOfOnce(t *testing.T) {
	s := &state.State{Nodes: map[string]state.NodeRecord{"id2": {Name: "lb2"}}}
	findings := []identity.Finding{{Node: "id2", Kind: identity.FindingSucceeded, Text: "it was left out", Hint: "join again"}}
	got := withIdentityWarnings(s, findings, []string{"it was left out", "lb3 is silent", "this node does not take part: it was left out"})
	want := []string{"IDENTITY PROBLEM: lb2 cannot vote or own addresses: it was left out; join again", "lb3 is silent"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
