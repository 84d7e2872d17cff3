package service

import (
	"regexp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/policy"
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

// databaseUnit matches the services of the usual databases with a primary and replicas.
var databaseUnit = regexp.MustCompile(`^(postgres(ql)?|mysqld?|mariadb|redis|valkey|keydb)([-_@0-9].*)?$`)

// LostWriters returns the services that the hooks may promote, and whose steady run has lately ended. The instances
// must move slowly. Beside a proxy only a known database counts: any other service is likely a web site's backend.
func (t *Tracker) LostWriters(instances []state.Instance, now time.Time) (all []api.Service) {
	file, cluster := t.File.Config(), t.Cluster.LastKnownState()
	names, hasNoRole := Of(instances, file, cluster), OutwaitsRestart(instances, file, cluster)
	hasProxy := slices.ContainsFunc(names, settings.IsProxy)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		mayWrite := !hasNoRole(name) && (!hasProxy || databaseUnit.MatchString(name))
		if s := t.getLocked(name); mayWrite && s.upFor >= NewFor && s.endedLately(now) {
			all = append(all, s.shown)
		}
	}
	return all
}

// DatabaseLoops reports whether a known database that the hooks may promote has lately ended soon after its start. Each
// start can make it a primary again, and the hooks demote it only after the first. The instances must move slowly.
func (t *Tracker) DatabaseLoops(instances []state.Instance, now time.Time) bool {
	file, cluster := t.File.Config(), t.Cluster.LastKnownState()
	names, hasNoRole := Of(instances, file, cluster), OutwaitsRestart(instances, file, cluster)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(names, func(name string) bool {
		s := t.getLocked(name)
		return s.upFor < NewFor && s.endedLately(now) && databaseUnit.MatchString(name) && !hasNoRole(name)
	})
}

// endedLately reports whether the last run of a service has ended within the time for a restart and a demotion.
func (t tracked) endedLately(now time.Time) bool {
	return t.upFor > 0 && now.Sub(t.upUntil) < 2*policy.RestartWithin
}

// wentDown returns when a service that is down has ceased to run, or zero if it was never seen up.
func (t tracked) wentDown() time.Time {
	if t.upFor == 0 {
		return time.Time{}
	}
	return t.shown.Since
}
