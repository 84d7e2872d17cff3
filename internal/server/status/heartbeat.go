package status

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip/guard"
)

// explainHeartbeat says why the timeout has its value.
func explainHeartbeat(s *state.State, reports []cluster.SeenReport, seen map[string]health.Seen) api.Heartbeat {
	h := api.Heartbeat{Mode: api.HeartbeatAuto}
	if s.Heartbeat.Configured != cluster.AutoHeartbeatMin || s.Settings.Timeout != 0 {
		h.Mode = api.HeartbeatFixed
	}
	need := s.Heartbeat.Configured
	for _, r := range reports {
		node, member := s.Nodes[r.NodeID]
		if !member {
			continue
		}
		a := r.Auto
		if h.LongestPause = max(h.LongestPause, a.Longest.Length.Seconds()); a.Limit == cluster.AutoHeartbeatMin {
			h.Mode = api.HeartbeatFixed
		}
		switch {
		case r.MinHeartbeat > max(need, a.Floor) && health.IsRestarting(r.Health):
			h.Why, h.FallsAfter, h.Restarting = node.Name+" has begun a restart; the timeout falls when that node is back or removed", time.Time{}, node.Name
		case r.MinHeartbeat > max(need, a.Floor) && s.Pair.Tiebreak.Mode == state.TiebreakRouted:
			h.Why, h.FallsAfter = "tiebreak routed waits as long as keepalived", time.Time{}
		case r.MinHeartbeat > max(need, a.Floor) && h.Mode == api.HeartbeatAuto && seen[r.NodeID].Guard != string(guard.Lifetime):
			h.Why, h.FallsAfter = "migrate has kept keepalived's timeout", time.Time{}
		case r.MinHeartbeat > max(need, a.Floor):
			h.Why, h.FallsAfter = "the guard of "+node.Name+" needs it", time.Time{}
		case a.Floor > need, a.Floor == need && a.Falls.After(h.FallsAfter):
			h.Why = fmt.Sprintf("%s was silent for %v on %s", owner.NameOf(s, a.Cause.Node), a.Cause.Length.Round(10*time.Millisecond), a.Cause.End.Local().Format("2 January"))
			h.FallsAfter = a.Falls
		}
		need = max(need, r.MinHeartbeat)
	}
	return h
}

// addHeartbeatPaths records how this node's heartbeats reach each member.
func (rep *Reporter) addHeartbeatPaths(nodes []api.Node) {
	for i, n := range nodes {
		nodes[i].HeartbeatPath = rep.Node.HeartbeatPath(n.ID)
	}
}
