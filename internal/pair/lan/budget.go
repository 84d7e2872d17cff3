package lan

import "time"

// Switches with ARP inspection disable a port above 15 frames a second. A burst of announcements has five.
// Each share is how many questions and probes of the last second hold back a frame of its kind.
const (
	maxARP = 10
	// patrolShare lets the patrol pass a preflight.
	patrolShare = 8
	// retryShare is for the repetition of a question, while there is time for a later one.
	retryShare = 6
	// spareShare is for the loop's frames that no lease waits for.
	spareShare = 5
	testShare  = 4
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

// spend records a frame, unless its share is used up.
func (b *budget) spend(now time.Duration, share int) bool {
	if share != needed && b[share-1] != 0 && now-b[share-1] <= time.Second {
		return false
	}
	copy(b[1:], b[:])
	b[0] = now
	return true
}
