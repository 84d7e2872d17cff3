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

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// pausesFile keeps this node's AutoHeartbeat across restarts. Losing it only lowers the timeout.
const pausesFile = "pauses.json"

// reconnectWithin is how long after a silence a further one belongs to it: queued messages arrive
// first, and then connections are replaced.
const reconnectWithin = 500 * time.Millisecond

// silentAfter is by how much a heartbeat or a reply must be overdue to count as a silence.
const silentAfter = AutoHeartbeatMin / 2

// A pauseWatch measures the pauses of members. The leader of the default group exchanges heartbeats
// with every member, so each pause is seen by that leader or by its followers.
type pauseWatch struct {
	own runTime
	// reread wakes keepConfirmingPauses. Its client is separate, so that it never occupies the connection of a hand-over.
	reread chan struct{}
	client *port.Client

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
	// silence may have been a pause, or is zero. reading is from before it.
	silence Pause
	reading reading
}

// met records a handshake. The silence before a new process is a restart, and no pause.
func (w *pauseWatch) met(id, boot string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p == nil || p.boot != boot {
		w.peers[id] = &heardPeer{boot: boot}
	}
}

// heard records a message from a member, and reports whether that has ended a silence. leader is ""
// if unknown, and pace is the time between two beats.
func (w *pauseWatch) heard(id, self, leader string, now, pace time.Duration) (silent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p != nil {
		overdue := now - p.at - max(p.pace, pace)
		silent = overdue > silentAfter
		if silent && p.pace > 0 && p.at-p.back > reconnectWithin {
			p.silence = Pause{Node: id, Length: overdue.Round(time.Millisecond), End: time.Now().UTC()}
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
	return silent
}

// takeSilence returns a member's last silence once. heard is false unless this node exchanges heartbeats with it.
func (w *pauseWatch) takeSilence(id string) (silence Pause, heard bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peers[id]
	if p == nil {
		return Pause{}, false
	}
	silence, p.silence = p.silence, Pause{}
	return silence, w.own.now()-p.at < AutoHeartbeatMax
}

// judge stores a member's reading, and reports whether its silence was a pause.
func (w *pauseWatch) judge(id string, silence Pause, r reading) (paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peers[id]
	if p == nil {
		return false
	}
	paused = silence.Length > 0 && r.confirms(silence, p.reading) && len(w.fresh) < state.MaxNodes
	if paused {
		w.fresh = append(w.fresh, silence)
	}
	// A silence that is yet to be judged needs the earlier reading.
	endedDuringCall := p.silence.Length > 0
	stillSilent := !paused && p.pace > 0 && r.received-p.at-p.pace > silentAfter
	if !endedDuringCall && !stillSilent {
		p.reading = r
	}
	return paused
}

// heardFrom is called for each beat of the default group from a member, and for each of its replies.
func (n *Node) heardFrom(id string) {
	if n.opts.AutoHeartbeat == nil {
		return
	}
	leader, _ := n.group.Leader()
	pace := beat.Interval(n.State().Heartbeat.Promise() / 3)
	n.pauses.own.heard(pace)
	if n.pauses.heard(id, n.opts.Identity.NodeID, leader, n.pauses.own.now(), pace) {
		wait.Notify(n.pauses.reread)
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
	replayed := s.Founded() && s.Version >= n.start.version
	fixed := s.Heartbeat.Configured != AutoHeartbeatMin || s.Settings.Timeout != 0
	if replayed && fixed {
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
		if r.Auto.Resets != s.Settings.PauseResets {
			continue
		}
		for i := range r.Auto.Recent {
			r.Auto.Recent[i].End = r.Auto.Recent[i].End.Add(offset - r.ClockOffset)
		}
		elsewhere = append(elsewhere, r.Auto.Recent)
	}
	w := &n.pauses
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
		n.log.Warn("raising heartbeat_timeout after repeated pauses", "to", a.Floor, "member", n.nameOf(a.Cause.Node), "pause", a.Cause.Length,
			"hint", "failover is now slower; to forget the pauses, run: raftvip set --timeout auto")
	}
	return a
}

func (n *Node) pausesPath() string {
	return filepath.Join(n.opts.DataDir.GroupDir(state.DefaultGroup), pausesFile)
}

// loadPauses reads what the previous process has saved.
func (n *Node) loadPauses() {
	n.pauses.peers, n.pauses.reread = make(map[string]*heardPeer), make(chan struct{}, 1)
	n.pauses.own.now, n.pauses.own.timer = boottime.Now, n.opts.Deadlines.NewTimer(n.pauses.own.woken)
	if n.opts.PauseClock != nil {
		n.pauses.own.now = n.opts.PauseClock
	}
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
