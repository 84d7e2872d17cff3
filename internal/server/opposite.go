package server

import (
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// oppositeOwners warns if the priorities prefer different nodes for different instances, although
// one node owns all instances.
func oppositeOwners(st api.Status) []string {
	if len(st.Groups) != 1 {
		return nil
	}
	var names []string
	named := make(map[string]bool)
	var wants []config.Preference
	for _, n := range st.Nodes {
		want := config.Preference{Node: n.Name, Priorities: map[string]int{}}
		for _, in := range n.Checks {
			want.Priorities[in.Name] = in.Base
			if !named[in.Name] {
				names, named[in.Name] = append(names, in.Name), true
			}
		}
		if len(n.Checks) > 0 { // else a witness, or not known
			wants = append(wants, want)
		}
	}
	if text := config.Opposite(wants, names); text != "" {
		return []string{text}
	}
	return nil
}
