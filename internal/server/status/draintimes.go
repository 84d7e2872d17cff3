package status

import (
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/server/view"
)

// The replicated state does not say when a node was drained. A field for that would raise the feature level with
// the first drain, which is often part of an upgrade that the operator may want to undo. The leader therefore
// notes the time, and the members pass it on in their health reports. It is lost if all daemons stop together.

// DrainTimes holds the times at which the drained nodes were drained. They are only shown, and decide nothing.
type DrainTimes struct {
	Node view.Node
	View *view.View

	mu     sync.Mutex
	byNode map[string]time.Time // the key is a node ID
}

// Note records that this node, as the leader, has drained a node.
func (d *DrainTimes) Note(nodeID string, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byNode == nil {
		d.byNode = make(map[string]time.Time)
	}
	d.byNode[nodeID] = at.UTC().Truncate(time.Second)
}

// All returns when the drained nodes were drained, by node ID, as far as any member knows it.
func (d *DrainTimes) All() map[string]time.Time {
	s := d.Node.LastKnownState()
	var reports map[string]health.Seen
	if anyDrained(s) { // the ownership loop calls this in each iteration
		reports = d.View.Reports()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byNode = newestDrainTimes(s, d.byNode, reports)
	return maps.Clone(d.byNode)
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
		if view.Alive(h) {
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
