package status

import (
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
)

func TestClaimOfAMachineThatHasJoined(t *testing.T) {
	claims := []api.Claim{{MAC: "02:00:00:00:00:03"}, {MAC: "02:00:00:00:00:09"}, {MAC: "02:00:00:00:00:03", Member: "lb3"}}
	reports := map[string]health.Seen{"id": {NodeReport: health.NodeReport{MACs: []string{"02:00:00:00:00:03"}}}}
	nameNewMembers(claims, &state.State{Nodes: map[string]state.NodeRecord{"id": {Name: "lb3"}}}, reports)
	for i, want := range []string{"lb3", "", ""} {
		if got := claims[i].JoinedAs; got != want {
			t.Errorf("claim %d: JoinedAs = %q, want %q", i, got, want)
		}
	}
}
