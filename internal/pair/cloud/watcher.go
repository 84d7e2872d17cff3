package cloud

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
)

// stepsPerTimeout is how often the rules run in one heartbeat timeout, while the peer is missing.
const stepsPerTimeout = 10

// A Watcher applies the rules. It is idle while the heartbeats arrive.
type Watcher struct {
	Log  *slog.Logger
	Now  func() time.Duration // as boottime.Now
	Vote *pair.Vote
	// Applies reports whether tiebreak cloud or routed is in force, and suits the way in which the addresses are delivered.
	Applies func() bool
	Role    func(group string) Role
	// Changed is called when a group has lost or found its peer.
	Changed func()
	// Claims gets the groups for which this node stands in under tiebreak routed, after each step. It must not block.
	Claims func(map[string]Claim)

	began time.Duration
	// apart has the groups that miss their peer.
	apart map[string]absence
}

// Run gives leases until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	w.began = w.Now()
	alarms := w.Vote.Alarms()
	for {
		select {
		case <-alarms:
		case <-w.step():
		case <-ctx.Done():
			return
		}
	}
}

// step runs one iteration. The next is due when the result delivers, which may be never.
func (w *Watcher) step() (due <-chan time.Time) {
	before := w.apart
	w.apart = make(map[string]absence)
	claims := make(map[string]Claim)
	defer w.Claims(claims)
	if !w.Applies() {
		return nil
	}
	for id, g := range w.Vote.Groups() {
		now, v := w.Now(), g.View()
		if v.Voter == "" || !Apart(v) {
			continue
		}
		role := w.Role(id)
		role.Age = now - w.began
		seen, known := before[id]
		if !known {
			seen = absenceAt(now, v, role)
		}
		seen = seen.step(now, v, role)
		w.apart[id], due = seen, time.After(v.Promise/stepsPerTimeout)
		switch decide(now, v, role, seen) {
		case keep:
			g.KeepOnLAN(now)
		case take:
			if g.TakeOnLAN(now) {
				w.logTake(id, role)
			}
		case resign:
			g.YieldOnLAN()
		case yield:
			g.YieldOnLAN()
			w.Log.Warn("this node stops standing in", "group", id, "reason", "the peer has taken the addresses",
				"hint", "repair the connection between the nodes")
		}
		if v := g.View(); role.Routed && v.OnLAN && !v.Backed {
			claims[id] = seen.claim(v)
		}
	}
	if len(w.apart) != len(before) {
		w.Changed()
	}
	return due
}

func (w *Watcher) logTake(group string, r Role) {
	if r.Routed {
		w.Log.Info("standing in for the peer, which counts as dead", "group", group)
		return
	}
	w.Log.Info("standing in for the peer; the cloud provider selects the machine that clients reach", "group", group)
}
