package server

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

// findSecondCluster reports the nodes of another cluster that has this cluster's secret.
func findSecondCluster(found *verdict.List, s *state.State, strangers map[string]cluster.Hello) {
	if len(strangers) == 0 {
		return
	}
	var names []string
	for _, address := range slices.Sorted(maps.Keys(strangers)) {
		names = append(names, strangers[address].Name+" at "+address)
	}
	found.Add(verdict.SecondCluster, "", "a second cluster has this secret, and both may answer: it has %s, and this one lists %s",
		strings.Join(names, ", "), strings.Join(NodeNames(s), ", "))
}
