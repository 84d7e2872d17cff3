package cli

import (
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestJoinWaitsForTheVoteInEveryGroup(t *testing.T) {
	for voters, want := range map[int]string{2: "only 2 of 3 nodes take part in group web so far", 3: ""} {
		st := api.Status{Cluster: api.Cluster{Leader: "lb1", Voters: 3}, Nodes: []api.Node{{Role: "voter"}}, Groups: []api.Group{{Name: "web", Voters: voters}}}
		if got := notYet(st); got != want {
			t.Errorf("%d vote in the group: %q, want %q", voters, got, want)
		}
	}
}
