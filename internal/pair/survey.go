package pair

import (
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A survey sums up the views of this node's groups.
type survey struct {
	// paired are the groups that have the third voter. complete means that all groups have it.
	paired   []View
	complete bool
	// These are set if they hold for some group.
	quiet, blocked, retiming bool
	// heard means that some group has heard the peer within the timeout.
	heard bool
	// peerOwns means that the peer leads most groups with addresses. The default group breaks a tie.
	peerOwns bool
	// promise and silence are the longest of any group.
	promise, silence time.Duration
}

func surveyOf(groups map[string]Group, voter string) survey {
	var s survey
	lead := 0
	for id, g := range groups {
		v := g.View()
		s.promise, s.retiming = max(s.promise, v.Promise), s.retiming || v.Retiming
		if v.Voter != voter {
			continue
		}
		s.paired = append(s.paired, v)
		s.quiet = s.quiet || v.Quiet()
		s.blocked = s.blocked || v.Blocked
		s.silence = max(s.silence, v.Silence)
		s.heard = s.heard || v.Silence < v.Promise
		weight := 0
		if v.Serves {
			weight = 2
		}
		if id == state.DefaultGroup {
			weight++
		}
		if !v.Leading && !v.OnLAN {
			weight = -weight
		}
		lead += weight
	}
	s.complete = len(s.paired) == len(groups)
	s.peerOwns = lead < 0
	return s
}

// logsOf returns the ends of the groups' logs: once with the terms of the last entries, and once
// with the current terms.
func logsOf(groups map[string]Group, version uint64) (stored, current Logs) {
	stored = Logs{Version: version, Ends: make(map[string]identity.Position, len(groups))}
	current = Logs{Version: version, Ends: make(map[string]identity.Position, len(groups))}
	for id, g := range groups {
		last, term := g.LogEnd()
		stored.Ends[id], current.Ends[id] = last, identity.Position{Term: term, Index: last.Index}
	}
	return stored, current
}
