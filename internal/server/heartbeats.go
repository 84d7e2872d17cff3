package server

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/owner"
)

// explainHeartbeat says why the timeout has its value.
func explainHeartbeat(s *state.State, reports []cluster.SeenReport) api.Heartbeat {
	h := api.Heartbeat{Mode: api.HeartbeatAuto}
	if s.Heartbeat.Configured != cluster.AutoHeartbeatMin {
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
func (srv *Server) addHeartbeatPaths(nodes []api.Node) {
	for i, n := range nodes {
		nodes[i].HeartbeatPath = srv.Node.HeartbeatPath(n.ID)
	}
}

// addHeartbeatFindings reports those paths. TCP alone is enough, so it is no warning.
func addHeartbeatFindings(r *doctor.Report, nodes []api.Node) {
	for _, n := range nodes {
		f := doctor.Finding{Check: doctor.CheckHeartbeat, Node: r.Node, Peer: n.Name, Result: doctor.OK, Seen: "heartbeats use UDP"}
		switch n.HeartbeatPath {
		case "":
			continue
		case "tcp":
			f.Seen = "heartbeats use TCP, because UDP to " + n.Address + " gets no reply; with UDP they would survive packet loss"
		}
		r.Add(f)
	}
}
