package status

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// cleanServices makes another member's services safe to display.
func cleanServices(all []api.Service) (out []api.Service) {
	for _, s := range all {
		s.Name, s.Error, s.Detail = display.Clean(s.Name), display.Clean(s.Error), display.Clean(s.Detail)
		s.Unbound = display.Clean(s.Unbound)
		s.Cause = api.ServiceCause(display.Clean(string(s.Cause)))
		out = append(out, s)
	}
	return out
}

// servicesIn returns the services that a node tracks for any of the groups, each once.
func servicesIn(groups []api.Group, node string) (all []api.Service) {
	for _, g := range groups {
		if i := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Name == node }); i >= 0 {
			all = append(all, g.Nodes[i].Services...)
		}
	}
	slices.SortStableFunc(all, func(a, b api.Service) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b api.Service) bool { return a.Name == b.Name })
}
