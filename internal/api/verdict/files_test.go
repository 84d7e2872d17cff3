package verdict

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
)

func TestWarnsOfPrioritiesThatPreferDifferentNodes(t *testing.T) {
	node := func(name string, a, b int) api.Node {
		return api.Node{Name: name, Checks: []check.InstanceReport{{Name: "A", Base: a}, {Name: "B", Base: b}}}
	}
	for _, tt := range []struct {
		name  string
		nodes []api.Node
		says  string
	}{
		{"one is better for both", []api.Node{node("lb1", 150, 150), node("lb2", 100, 100), {Name: "witness"}}, ""},
		{"equal for one", []api.Node{node("lb1", 150, 100), node("lb2", 100, 100)}, ""},
		{"each for one", []api.Node{node("lb1", 150, 100), node("lb2", 100, 120), {Name: "witness"}}, "A is wanted on lb1 and B on lb2, but with ownership together all have one owner: lb1,"},
	} {
		got := opposedInstances(api.Status{Groups: make([]api.Group, 1), Nodes: tt.nodes})
		if !strings.Contains(got, tt.says) || tt.says == "" && got != "" {
			t.Errorf("%s: %q", tt.name, got)
		}
	}
	for chosenAt, want := range map[config.Pos]bool{{}: true, {File: "raftvip.conf"}: false} {
		j := judge{Status: &api.Status{Groups: make([]api.Group, 1), Nodes: []api.Node{node("lb1", 150, 100), node("lb2", 100, 120)}}, facts: healthyFacts()}
		j.facts.File.Raft.OwnershipPos = chosenAt
		if j.examineFacts(); oppositeOwners.In(j.list) != want {
			t.Errorf("ownership chosen at %q: the problems are %v", chosenAt, j.list)
		}
	}
	if got := opposedInstances(api.Status{Groups: make([]api.Group, 2), Nodes: []api.Node{node("lb1", 150, 100), node("lb2", 100, 120)}}); got != "" {
		t.Errorf("each has an owner: %q", got)
	}
}
