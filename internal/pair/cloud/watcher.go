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
	// Applies reports whether tiebreak cloud is in force, and the provider selects the machine for every address.
	Applies func() bool
	Role    func(group string) Role
	// Changed is called when a group has lost or found its peer.
	Changed func()

	// since has when each group that is apart was first seen so.
	since map[string]time.Duration
}

// Run gives leases until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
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
	before := w.since
	w.since = make(map[string]time.Duration)
	if !w.Applies() {
		return nil
	}
	for id, g := range w.Vote.Groups() {
		now, v := w.Now(), g.View()
		if v.Voter == "" || !Apart(v) {
			continue
		}
		since, known := before[id]
		if !known {
			since = now
		}
		w.since[id], due = since, time.After(v.Promise/stepsPerTimeout)
		switch decide(v, w.Role(id), now-since) {
		case keep:
			g.KeepOnLAN(now)
		case take:
			if g.TakeOnLAN(now) {
				w.Log.Info("standing in for the peer; the cloud provider selects the machine that clients reach", "group", id)
			}
		case yield:
			g.YieldOnLAN()
			w.Log.Warn("this node stops standing in", "group", id, "reason", "the peer has taken the addresses",
				"hint", "repair the connection between the nodes")
		}
	}
	if len(w.since) != len(before) {
		w.Changed()
	}
	return due
}
