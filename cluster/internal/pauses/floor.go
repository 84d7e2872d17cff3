package pauses

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A Peer is what a node's last report says about pauses.
type Peer struct {
	NodeID string
	Auto   AutoHeartbeat
	// Fresh means that the report shows the node to be alive.
	Fresh bool
	// Behind is how far that node's wall clock is behind this node's.
	Behind time.Duration
}

// Update returns this node's AutoHeartbeat for its next report. replayed is false while s is older than a state
// that the previous process had.
func (w *Watch) Update(s *state.State, replayed bool, peers []Peer) AutoHeartbeat {
	if w.opts.Limit == nil {
		return AutoHeartbeat{}
	}
	own := w.opts.Limit()
	limit, responding := own, 1
	fixed := s.Heartbeat.Configured != MinTimeout || s.Settings.Timeout != 0
	if replayed && fixed {
		limit = MinTimeout
	}
	var elsewhere [][autoSteps]Pause
	for _, r := range peers {
		if _, member := s.Nodes[r.NodeID]; !member || r.NodeID == w.opts.Self {
			continue
		}
		if r.Fresh {
			responding++
		}
		if r.Auto.Limit > 0 {
			limit = min(limit, r.Auto.Limit)
		}
		if r.Auto.Resets != s.Settings.PauseResets {
			continue
		}
		for i := range r.Auto.Recent {
			r.Auto.Recent[i].End = r.Auto.Recent[i].End.Add(r.Behind)
		}
		elsewhere = append(elsewhere, r.Auto.Recent)
	}
	w.mu.Lock()
	if replayed && w.auto.Resets != s.Settings.PauseResets {
		w.auto, w.fresh = AutoHeartbeat{Resets: s.Settings.PauseResets}, nil
	}
	before := w.auto.Floor
	for _, p := range w.fresh {
		w.auto = w.auto.paused(p, elsewhere)
	}
	w.auto = w.auto.at(time.Now().UTC(), limit, responding == len(s.Nodes))
	w.auto.Limit, w.fresh = own, nil
	maps.DeleteFunc(w.peers, func(id string, _ *heardPeer) bool { _, gone := s.Removed[id]; return gone })
	a := w.auto
	w.mu.Unlock()
	if a.Floor > before {
		w.opts.Log.Warn("raising heartbeat_timeout after repeated pauses", "to", a.Floor, "member", cmp.Or(s.Nodes[a.Cause.Node].Name, a.Cause.Node), "pause", a.Cause.Length,
			"hint", "failover is now slower; to forget the pauses, run: raftvip set --timeout auto")
	}
	return a
}

// path returns the file that keeps this node's AutoHeartbeat across restarts. Losing it only lowers the timeout.
func (w *Watch) path() string { return filepath.Join(w.opts.Dir, "pauses.json") }

// load reads what the previous process has saved.
func (w *Watch) load() {
	var a AutoHeartbeat
	b, err := os.ReadFile(w.path())
	if err == nil {
		err = errors.Join(json.Unmarshal(b, &a), a.Check())
	}
	if err == nil {
		w.auto, w.saved = a, a
	} else if !errors.Is(err, fs.ErrNotExist) {
		w.opts.Log.Warn("cannot read the recorded pauses; heartbeat_timeout auto starts again", "file", w.path(), "error", err)
	}
}

// Save writes this node's AutoHeartbeat if it has changed.
func (w *Watch) Save() error {
	w.mu.Lock()
	a := w.auto
	w.mu.Unlock()
	if a.Limit = 0; a == w.saved {
		return nil
	}
	b, err := json.Marshal(a)
	if err == nil {
		err = atomicfile.Write(w.path(), b, 0o600)
	}
	if err == nil {
		w.saved = a
	}
	return err
}
