package cluster

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/beat"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// pausesFile keeps this node's AutoHeartbeat across restarts. Losing it only lowers the timeout.
const pausesFile = "pauses.json"

// reconnectWithin is how long after a silence a further one belongs to it: queued messages arrive
// first, and then connections are replaced.
const reconnectWithin = 500 * time.Millisecond

// A pauseWatch measures the pauses of members. The leader of the default group exchanges heartbeats
// with every member, so each pause is seen by that leader or by its followers.
type pauseWatch struct {
	mu    sync.Mutex
	peers map[string]*heardPeer // by node ID
	fresh []Pause               // not yet in auto
	auto  AutoHeartbeat
	saved AutoHeartbeat // belongs to keepPersisted
}

// A heardPeer is the last message from a member.
type heardPeer struct {
	boot string
	at   time.Duration
	// back is the end of its last silence.
	back time.Duration
	// pace is the time until its next message, or 0 if none is due.
	pace time.Duration
}

// met records a handshake. The silence before a new process is a restart, and no pause.
func (w *pauseWatch) met(id, boot string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p == nil || p.boot != boot {
		w.peers[id] = &heardPeer{boot: boot}
	}
}

// heard records a message from a member, and reports whether that has ended a pause. leader is ""
// if unknown, and pace is the time between two beats.
func (w *pauseWatch) heard(id, self, leader string, now, pace time.Duration) (paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p != nil {
		overdue := now - p.at - max(p.pace, pace)
		silent := overdue > AutoHeartbeatMin/2
		if paused = silent && p.pace > 0 && p.at-p.back > reconnectWithin && len(w.fresh) < state.MaxNodes; paused {
			w.fresh = append(w.fresh, Pause{Node: id, Length: overdue.Round(time.Millisecond), End: time.Now().UTC()})
		}
		if silent {
			p.back = now
		}
		if p.at = now; leader != "" {
			p.pace = pace
		}
	}
	if leader != "" && leader != self {
		for other, p := range w.peers {
			if other != leader {
				p.pace = 0 // two followers exchange no heartbeats
			}
		}
	}
	return paused
}

// heardFrom is called for each beat of the default group from a member, and for each of its replies.
func (n *Node) heardFrom(id string) {
	if n.opts.AutoHeartbeat == nil {
		return
	}
	leader, _ := n.group.Leader()
	if n.pauses.heard(id, n.opts.Identity.NodeID, leader, boottime.Now(), beat.Interval(n.State().Heartbeat.Promise()/3)) {
		n.wake()
	}
}

// updateAutoHeartbeat returns this node's AutoHeartbeat for its next report.
func (n *Node) updateAutoHeartbeat() AutoHeartbeat {
	s := n.State()
	if n.opts.AutoHeartbeat == nil {
		return AutoHeartbeat{}
	}
	own := n.opts.AutoHeartbeat()
	limit, responding := own, 1
	if s.Founded() && s.Version >= n.start.version && s.Heartbeat.Configured != AutoHeartbeatMin {
		limit = AutoHeartbeatMin
	}
	var elsewhere [][autoSteps]Pause
	n.reports.mu.Lock()
	offset := n.reports.ownOffset
	n.reports.mu.Unlock()
	for _, r := range n.reports.all() {
		if _, member := s.Nodes[r.NodeID]; !member || r.NodeID == n.opts.Identity.NodeID {
			continue
		}
		if r.Age < reportFresh {
			responding++
		}
		if r.Auto.Limit > 0 {
			limit = min(limit, r.Auto.Limit)
		}
		for i := range r.Auto.Recent {
			r.Auto.Recent[i].End = r.Auto.Recent[i].End.Add(offset - r.ClockOffset)
		}
		elsewhere = append(elsewhere, r.Auto.Recent)
	}
	w := &n.pauses
	w.mu.Lock()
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
		n.log.Warn("raising heartbeat_timeout after repeated pauses", "to", a.Floor, "member", n.nameOf(a.Cause.Node), "pause", a.Cause.Length,
			"hint", "failover is now slower; a number for heartbeat_timeout in the file keeps it fixed")
	}
	return a
}

func (n *Node) pausesPath() string {
	return filepath.Join(n.opts.DataDir.GroupDir(state.DefaultGroup), pausesFile)
}

// loadPauses reads what the previous process has saved.
func (n *Node) loadPauses() {
	n.pauses.peers = make(map[string]*heardPeer)
	var a AutoHeartbeat
	b, err := os.ReadFile(n.pausesPath())
	if err == nil {
		err = errors.Join(json.Unmarshal(b, &a), a.check())
	}
	if err == nil {
		n.pauses.auto, n.pauses.saved = a, a
	} else if !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("cannot read the recorded pauses; heartbeat_timeout auto starts again", "file", n.pausesPath(), "error", err)
	}
}

// savePauses writes this node's AutoHeartbeat if it has changed.
func (n *Node) savePauses() error {
	n.pauses.mu.Lock()
	a := n.pauses.auto
	n.pauses.mu.Unlock()
	if a.Limit = 0; a == n.pauses.saved {
		return nil
	}
	b, err := json.Marshal(a)
	if err == nil {
		err = atomicfile.Write(n.pausesPath(), b, 0o600)
	}
	if err == nil {
		n.pauses.saved = a
	}
	return err
}
