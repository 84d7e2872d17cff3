package status

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/server/view"
)

// plannedWait explains a missing owner after a recovery, whose first promise outlasts any lease of the lost nodes. Otherwise it returns "".
func (rep *Reporter) plannedWait(t view.Group) string {
	s := rep.Node.LastKnownState()
	justRecovered := s.Epoch.Number > 0 && time.Since(rep.Started) < time.Minute // a recovery restarts the daemon
	if !justRecovered || rep.Quorum.Lost() {
		return ""
	}
	left := t.Raft.PromiseRemaining(rep.Node.Self().NodeID)
	if left <= s.Heartbeat.Current {
		return ""
	}
	return fmt.Sprintf("this is the planned wait for the leases of the lost nodes; it ends within %s", left.Truncate(time.Second)+time.Second)
}
