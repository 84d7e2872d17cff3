package cli

import (
	"fmt"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

func TestVersionsLineTellsAFinishedUpgrade(t *testing.T) {
	for _, c := range []struct {
		peer  string
		level int
		want  string
	}{
		{"2.0", state.FeatureLevel, ""},
		{"2.0", 10, "all nodes run 2.0; feature level 10, which rises by itself"},
		{"1.0", 10, "lb1 2.0, lb2 1.0; feature level 10"},
		{"", 10, "lb1 2.0; feature level 10"},
		{"1.0", state.FeatureLevel, fmt.Sprint("lb1 2.0, lb2 1.0; feature level ", state.FeatureLevel)},
	} {
		st := api.Status{Program: "2.0", Nodes: []api.Node{{Name: "lb1", Program: "2.0"}, {Name: "lb2", Program: c.peer}}}
		st.Cluster.FeatureLevel = c.level
		if got := versionsText(st); got != c.want {
			t.Errorf("versionsText with a peer of version %q at level %d = %q; want %q", c.peer, c.level, got, c.want)
		}
	}
}
