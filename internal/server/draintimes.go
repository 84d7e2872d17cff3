package server

import (
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
)

// The replicated state does not say when a node was drained. A field for that would raise the feature level with
// the first drain, which is often part of an upgrade that the operator may want to undo. The leader therefore
// notes the time, and the members pass it on in their health reports. It is lost if all daemons stop together.

// drainTimes holds the times at which the drained nodes were drained.
type drainTimes struct {
	mu     sync.Mutex
	byNode map[string]time.Time // the key is a node ID
}

func (d *drainTimes) note(nodeID string, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byNode == nil {
		d.byNode = make(map[string]time.Time)
	}
	d.byNode[nodeID] = at.UTC().Truncate(time.Second)
}

// DrainTimes returns when the drained nodes were drained, by node ID, as far as any member knows it.
func (srv *Server) DrainTimes() map[string]time.Time {
	s := srv.Node.LastKnownState()
	var reports map[string]health.Seen
	if anyDrained(s) { // the ownership loop calls this in each iteration
		reports = srv.reports()
	}
	srv.drains.mu.Lock()
	defer srv.drains.mu.Unlock()
	srv.drains.byNode = newestDrainTimes(s, srv.drains.byNode, reports)
	return maps.Clone(srv.drains.byNode)
}

// newestDrainTimes takes the newest time of each drained node, because a member that was cut off may know an earlier drain.
func newestDrainTimes(s *state.State, own map[string]time.Time, reports map[string]health.Seen) (all map[string]time.Time) {
	take := func(times map[string]time.Time) {
		for id, at := range times {
			if !s.Nodes[id].Drained || !at.After(all[id]) {
				continue
			}
			if all == nil {
				all = make(map[string]time.Time)
			}
			all[id] = at
		}
	}
	take(own)
	for _, h := range reports {
		if alive(h) {
			take(h.DrainTimes)
		}
	}
	return all
}

func anyDrained(s *state.State) bool {
	for _, n := range s.Nodes {
		if n.Drained {
			return true
		}
	}
	return false
}
