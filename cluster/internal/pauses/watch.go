// Package pauses measures when members stand still, and derives from that the floor of "heartbeat_timeout auto".
// "Pauses" in cluster/DESIGN.md has the reasons.
package pauses

import (
	"log/slog"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// Options configures a Watch.
type Options struct {
	// Self is this node's ID, and Boot returns that of its process.
	Self string
	Boot func() string
	// Limit returns the longest timeout that this node's file allows. If it is nil, no pause is measured.
	Limit func() time.Duration
	// Now is the clock by which pauses are measured.
	Now       func() time.Duration
	Deadlines *wait.Deadlines
	// Dir is where the pauses are saved.
	Dir string
	// Members returns the members by node ID. Changed returns a channel that is closed when they may have changed.
	Members func() map[string]state.NodeRecord
	Changed func() <-chan struct{}
	// Client must be used by nothing else, so that a reading never occupies the connection of a hand-over. Run closes it.
	Client *port.Client
	// Confirmed is called when a silence has turned out to be a pause. It must not block.
	Confirmed func()
	Log       *slog.Logger
}

// reconnectWithin is how long after a silence a further one belongs to it: queued messages arrive
// first, and then connections are replaced.
const reconnectWithin = 500 * time.Millisecond

// silentAfter is by how much a heartbeat or a reply must be overdue to count as a silence.
const silentAfter = MinTimeout / 2

// A Watch measures the pauses of members. The leader of the default group exchanges heartbeats
// with every member, so each pause is seen by that leader or by its followers.
type Watch struct {
	opts Options
	own  runTime
	// reread wakes Run.
	reread chan struct{}

	mu    sync.Mutex
	peers map[string]*heardPeer // by node ID
	fresh []Pause               // not yet in auto
	auto  AutoHeartbeat
	saved AutoHeartbeat // belongs to the caller of Save
}

// Open returns a Watch with the pauses that the previous process has saved.
func Open(o Options) *Watch {
	w := &Watch{opts: o, peers: make(map[string]*heardPeer), reread: make(chan struct{}, 1)}
	w.own.now, w.own.timer = o.Now, o.Deadlines.NewTimer(w.own.woken)
	w.load()
	return w
}

// Heard is called for each beat of the default group g from a member, and for each of its replies.
func (w *Watch) Heard(id string, g *group.Group) {
	if w.opts.Limit == nil {
		return
	}
	leader, _ := g.Leader()
	pace := beat.Interval(g.State().Heartbeat.Promise() / 3)
	w.own.heard(pace)
	if w.record(id, w.opts.Self, leader, w.own.now(), pace) {
		wait.Notify(w.reread)
	}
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

// Met records a handshake. The silence before a new process is a restart, and no pause.
func (w *Watch) Met(id, boot string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p == nil || p.boot != boot {
		w.peers[id] = &heardPeer{boot: boot}
	}
}

// record stores a message from a member, and reports whether that has ended a silence. leader is ""
// if unknown, and pace is the time between two beats.
func (w *Watch) record(id, self, leader string, now, pace time.Duration) (silent bool) {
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
func (w *Watch) takeSilence(id string) (silence Pause, heard bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peers[id]
	if p == nil {
		return Pause{}, false
	}
	silence, p.silence = p.silence, Pause{}
	return silence, w.own.now()-p.at < MaxTimeout
}

// judge stores a member's reading, and reports whether its silence was a pause.
func (w *Watch) judge(id string, silence Pause, r reading) (paused bool) {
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
