package server

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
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
		got := oppositeOwners(api.Status{Groups: make([]api.Group, 1), Nodes: tt.nodes})
		if !strings.Contains(got, tt.says) || tt.says == "" && got != "" {
			t.Errorf("%s: %q", tt.name, got)
		}
	}
	if got := oppositeOwners(api.Status{Groups: make([]api.Group, 2), Nodes: []api.Node{node("lb1", 150, 100), node("lb2", 100, 120)}}); got != "" {
		t.Errorf("each has an owner: %q", got)
	}
}
