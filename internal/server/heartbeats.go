package server

import (
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
)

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
