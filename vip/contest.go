package vip

import (
	"fmt"
	"time"
)

// When another program keeps removing an address, restoring it must not overload the machine, fill
// the log or flood the network.
const (
	// readdPause is the minimum time between two re-adds of an address. contestPause replaces it
	// while the address is contested.
	readdPause   = 50 * time.Millisecond
	contestPause = 200 * time.Millisecond
	// An address is contested after contestAfter removals within contestWindow, and until it has
	// not been removed for contestWindow.
	contestAfter  = 10
	contestWindow = time.Minute
	// contestQuiet is the number of removals in a series that each get a log line and a burst.
	contestQuiet = 3
	// contestAnnounce is the minimum time between announcements after further removals.
	contestAnnounce = time.Second
)

// A removalTracker records how often another program removes one address. The zero value means no
// removals. It is pure.
type removalTracker struct {
	at        [contestAfter]time.Duration // ring buffer of the last removals
	total     int                         // removals in this series, each within contestWindow of the previous
	since     time.Duration               // time of the first removal of the series
	contested bool
	loggedAt  time.Duration // when the contest was last logged
	sent      time.Duration // the last announcement after a re-add
}

// removed records a removal. It reports whether the removal deserves its own log line, and whether
// it makes the address contested.
func (t *removalTracker) removed(now time.Duration) (loud, began bool) {
	t.settle(now)
	if t.total == 0 {
		t.since = now
	}
	t.at[t.total%contestAfter] = now
	t.total++
	if oldest := t.at[t.total%contestAfter]; !t.contested && t.total >= contestAfter && now-oldest <= contestWindow {
		began = true
		t.contested, t.loggedAt = true, now
	}
	return t.total <= contestQuiet, began
}

// last returns the time of the last removal. There must have been one.
func (t *removalTracker) last() time.Duration { return t.at[(t.total-1)%contestAfter] }

// settle forgets a series that is over, and reports whether that ended a contest.
func (t *removalTracker) settle(now time.Duration) (ended bool) {
	if t.total == 0 || now-t.last() < contestWindow {
		return false
	}
	ended = t.contested
	*t = removalTracker{}
	return ended
}

// pause returns the minimum time between two re-adds.
func (t *removalTracker) pause() time.Duration {
	if t.contested {
		return contestPause
	}
	return readdPause
}

// announce says how the address is to be announced after a re-add: with a whole
// burst, with one frame, or not at all.
func (t *removalTracker) announce(now time.Duration) (burst, once bool) {
	switch {
	case t.total <= contestQuiet:
		return true, false
	case t.sent == 0 || now-t.sent >= contestAnnounce:
		t.sent = now
		return false, true
	}
	return false, false
}

// remind reports whether an ongoing contest is due to be logged again.
func (t *removalTracker) remind(now time.Duration) bool {
	if !t.contested || now-t.loggedAt < contestWindow {
		return false
	}
	t.loggedAt = now
	return true
}

// why describes the contest for operators, or returns "" if there is none.
func (t *removalTracker) why() string {
	if !t.contested {
		return ""
	}
	return fmt.Sprintf("another program on this node keeps removing it (%d times in %s); it is restored at most every %s",
		t.total, (t.last() - t.since).Round(time.Second), contestPause)
}
