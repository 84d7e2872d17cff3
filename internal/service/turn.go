package service

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
)

// TakesTurns reports whether the stop of a service may wait for another node's restart, and then move the instances there.
// A database must not go to a replica that has just restarted, and a provider's move takes longer than the restart.
func TakesTurns(instances []state.Instance, file *config.Config, cluster *state.State) bool {
	if file.MovesSlowly(instances) || cluster.Pair.Tiebreak.Mode == state.TiebreakRouted {
		return false
	}
	for _, in := range file.InstancesFor(instances) {
		if in != nil && file.HasMasterHook(in) {
			return false
		}
	}
	return !slices.ContainsFunc(Of(instances, file, cluster), func(name string) bool { return !settings.IsProxy(name) })
}

// Held reports whether a service still serves because its stop waits for this daemon, and since when.
func (t *Tracker) Held(name string) (since time.Time, held bool) {
	t.mu.Lock()
	s := *t.getLocked(name)
	t.mu.Unlock()
	onPurpose := s.shown.Cause == "" || s.shown.Cause == api.ServiceRestarted || s.shown.AwaitsMove()
	hasRun := s.lastRun > 0 && !s.shown.Starting
	return s.shown.Since, onPurpose && hasRun && !s.released && t.StopPending(name)
}

// Release notes that the stop of a service waits no longer.
func (t *Tracker) Release(name string) {
	t.update(name, func(s *tracked) { s.released = s.marker.IsZero() })
	t.Changed.Notify()
}
