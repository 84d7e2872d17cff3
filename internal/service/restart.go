package service

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
)

// OutwaitsRestart returns a function that reports whether the instances stay during a quick restart of a service, because a move takes longer.
// Where the hooks may promote a database, that holds only for a proxy: a database can return without its data, while its replica has them.
func OutwaitsRestart(instances []state.Instance, file *config.Config, cluster *state.State) func(name string) bool {
	byDriver, routed := file.MovesSlowly(instances), cluster.Pair.Tiebreak.Mode == state.TiebreakRouted
	if !byDriver && !routed {
		return func(string) bool { return false }
	}
	inFile := file.InstancesFor(instances)
	some := func(has func(*config.Instance) bool) bool {
		return slices.ContainsFunc(instances, func(in state.Instance) bool { return inFile[in.Name] != nil && has(inFile[in.Name]) })
	}
	masterHook := some(file.HasMasterHook)
	// Without a driver, the master hook is why a move is slow, and nothing shows what else it does.
	slow, mayPromote := byDriver || masterHook, masterHook && (!byDriver || some(file.HasBackupHook))
	return func(name string) bool { return slow && (!mayPromote || settings.IsProxy(name)) }
}

// Writers returns the services that the hooks may promote, for instances whose move is slow.
func (t *Tracker) Writers(instances []state.Instance) []api.Service {
	file, cluster := t.File.Config(), t.Cluster.LastKnownState()
	return t.States(slices.DeleteFunc(slices.Clone(Of(instances, file, cluster)), OutwaitsRestart(instances, file, cluster)), nil)
}
