package service

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
)

// OutwaitsRestart returns a function that reports whether the instances stay during a quick restart of a service, because a move takes longer.
// Under tiebreak routed that holds only for a proxy: the master hook may also promote a database, which can return from a crash without its data.
func OutwaitsRestart(instances []state.Instance, file *config.Config, cluster *state.State) func(name string) bool {
	byDriver, byHook := file.MovesSlowly(instances), false
	if cluster.Pair.Tiebreak.Mode == state.TiebreakRouted {
		inFile := file.InstancesFor(instances)
		byHook = slices.ContainsFunc(instances, func(in state.Instance) bool { return inFile[in.Name] != nil && file.HasMasterHook(inFile[in.Name]) })
	}
	return func(name string) bool { return byDriver || byHook && settings.IsProxy(name) }
}
