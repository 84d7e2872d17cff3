package server

import (
	"fmt"
	"time"
)

// plannedWait explains a missing owner after a recovery, whose first promise outlasts any lease of the lost nodes. Otherwise it returns "".
func (srv *Server) plannedWait(t GroupView) string {
	s := srv.Node.LastKnownState()
	justRecovered := s.Epoch.Number > 0 && time.Since(srv.Started) < time.Minute // a recovery restarts the daemon
	if !justRecovered || srv.Quorum.lost() {
		return ""
	}
	left := t.Group.PromiseRemaining(srv.Node.Self().NodeID)
	if left <= s.Heartbeat.Current {
		return ""
	}
	return fmt.Sprintf("this is the planned wait for the leases of the lost nodes; it ends within %s", left.Truncate(time.Second)+time.Second)
}
