package grouprunner

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
)

// crossing is how long after a stop began a hand-over may still be under way that was decided without knowing of it.
const crossing = 500 * time.Millisecond

// Turn names the node whose restart the stop of a proxy on this node waits for, or returns "". early means that the
// stop may have crossed another node's, so that the addresses may yet arrive here.
func (s *Set) Turn(down api.Service) (after string, early bool) {
	if down.State != api.ServiceDown || down.IsCheck() {
		return "", false
	}
	since, held := s.Services.Held(down.Name)
	if !held {
		return "", false
	}
	stop := health.Stop{Node: s.Node.Self().NodeID, Service: down, Waited: time.Since(since)}
	reports, file, cluster := s.others(reported(s.Node.Reports())), s.file.Config(), s.Node.LastKnownState()
	owns := func(id string) bool {
		return slices.ContainsFunc(reports[id].All(), func(h health.GroupReport) bool { return h.Owning && h.WaitsForTurn() })
	}
	for _, t := range s.All() {
		if instances := t.State().Instances; !slices.Contains(service.Of(instances, file, cluster), down.Name) {
			continue
		} else if !service.TakesTurns(instances, file, cluster) {
			return "", false
		}
		others, leads := s.eligibleIn(t, health.In(t.ID, reports)), t.members.group.Status().Leading
		if id := stop.WaitsFor(others, owns); id != "" && leads {
			after = owner.NameOf(cluster, id)
		}
		early = early || !leads && len(others) > 0 && stop.Waited < crossing
	}
	return after, early
}

// eligibleIn keeps the reports of the other nodes that could own a group. The age of a report shows whether its node lives.
func (s *Set) eligibleIn(t *Runner, reports map[string]health.Seen) map[string]health.Seen {
	kept := make(map[string]health.Seen)
	for _, n := range health.Candidates(t.State(), t.ID, s.Node.Self().NodeID, reports, votes(s.Node.SuffragesIn(t.ID)), func(string) bool { return true }, false) {
		if eligible, _ := policy.Eligible(n); eligible && !n.Self {
			kept[n.ID] = reports[n.ID]
		}
	}
	return kept
}

// services are those of the group. A proxy whose stop waits for its turn counts as new, because it serves.
func (a *advice) services() []api.Service {
	all := a.Services.Ranking(a.members.State().Instances)
	for i, s := range all {
		if after, _ := a.Turn(s); after != "" {
			all[i].State, all[i].Waits = api.ServiceNew, true
		} else if s.State == api.ServiceDown && s.Cause == api.ServiceRestarted {
			_, all[i].Held = a.Services.Held(s.Name)
		}
	}
	return all
}
