package status

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
)

// nameNewMembers marks the claims of machines that have joined since, as a keepalived's machine does in a migration.
func nameNewMembers(claims []api.Claim, s *state.State, reports map[string]health.Seen) {
	for i, c := range claims {
		for id, n := range s.Nodes {
			if c.Member == "" && slices.Contains(reports[id].MACs, c.MAC) {
				claims[i].JoinedAs = n.Name
			}
		}
	}
}
