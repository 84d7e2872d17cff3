package lan

import "time"

// Switches with ARP inspection disable a port above 15 frames a second. A burst of announcements has five.
// Each share is how many questions and probes of the last second hold back a frame of its kind.
const (
	maxARP = 10
	// patrolShare is the whole budget, because a hand-over may wait for the patrol.
	patrolShare = maxARP
	// pollShare lets the periodic questions pass a preflight.
	pollShare = 8
	// burstShare is for a whole burst. The questions of a new owner follow it.
	burstShare = 6
	// spareShare is for the loop's frames that no lease waits for.
	spareShare = 5
	testShare  = 5
	// takeoverShare replaces the share of the patrol while a takeover may be due.
	takeoverShare = 3
	// needed is for a frame that a lease waits for. It is counted, and never held back.
	needed = maxARP + 1
)

// BudgetFrom is the shortest heartbeat timeout at which a lease fits into the budget.
const BudgetFrom = 300 * time.Millisecond

// QuestionRate returns how many ARP requests a second sustain a lease under a heartbeat timeout.
func QuestionRate(timeout time.Duration) int {
	return int(time.Second / timing{timeout, timeout / 3}.askEvery())
}

// A budget holds the times of the last questions and probes, newest first.
type budget [maxARP]time.Duration

// spent counts the frames of the last second.
func (b *budget) spent(now time.Duration) (n int) {
	for n < len(b) && b[n] != 0 && now-b[n] <= time.Second {
		n++
	}
	return n
}

// spend records a frame, unless its share is used up.
func (b *budget) spend(now time.Duration, share int) bool {
	if b.spent(now) >= share {
		return false
	}
	copy(b[1:], b[:])
	b[0] = now
	return true
}
