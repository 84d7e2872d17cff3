package group

import "time"

// A leader cannot tell voters that have stalled from replies that are lost, but each voter knows
// whether it has been receiving. One that was not lets the leader recover. This only ever delays an
// election, so it does not affect safety.

// missedShare is the part of a promise without any message that shows a pause of the voter or of
// its link. A leader that only fails to receive still sends a beat every third of a promise.
const missedShare = 0.8

// missedLocked reports whether no leader has been heard for most of a lease.
func (f *fence) missedLocked(now time.Duration) bool {
	return now-f.heardAt >= time.Duration(missedShare*float64(f.promise.Length()))
}

// wasAway reports whether this voter is in such a pause, or has just come out of one.
func (f *fence) wasAway() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	return f.missedLocked(now) || f.resumedAt != 0 && now-f.resumedAt < f.promise.Length()/2
}

// wakeGrace returns how long a follower waits for queued heartbeats if it notices the timeout this
// late. Its own timer is late if its machine has stalled, or is electing in many other groups.
func wakeGrace(late, heartbeat time.Duration, electing bool) time.Duration {
	if late > heartbeat/graceShare && !electing {
		return heartbeat / graceShare
	}
	return 0
}
