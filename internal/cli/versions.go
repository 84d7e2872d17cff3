package cli

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// versionsText shows how far an upgrade has come. It is "" when all nodes run the same program and
// the cluster is at its feature level.
func versionsText(st api.Status) string {
	var nodes []string
	mixed := false
	for _, n := range st.Nodes {
		if n.Program != "" {
			nodes = append(nodes, n.Name+" "+n.Program)
			mixed = mixed || n.Program != st.Program
		}
	}
	level := st.Cluster.FeatureLevel
	if level == 0 || len(nodes) == 0 || !mixed && level >= state.FeatureLevel {
		return ""
	}
	return fmt.Sprintf("%s; feature level %d of %d", strings.Join(nodes, ", "), level, state.FeatureLevel)
}
