package owner

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
)

const (
	// handoverPause is the time between two hand-overs that fail, for a leader that may own.
	handoverPause = time.Second
	// firstPause is that of a leader that may not own, whose addresses are silent meanwhile. It
	// doubles up to handoverPause.
	firstPause = 50 * time.Millisecond
)

// retries says when, and to whom, a hand-over is tried after one has failed. A leader that may not
// own asks one eligible node after the other, and pauses only when all have failed.
type retries struct {
	failed   []string // IDs of the nodes that have failed since the last pause
	failedAt time.Duration
	pause    time.Duration // the next one of a leader that may not own
}

// fail notes that the hand-over to a node has failed. Failures of long before it began are forgotten.
func (r *retries) fail(began, now time.Duration, to string) {
	if r.pause == 0 || began-r.failedAt > 2*handoverPause {
		*r = retries{pause: firstPause}
	}
	if r.failedAt = now; !slices.Contains(r.failed, to) {
		r.failed = append(r.failed, to)
	}
}

// next takes the policy's decision to hand over, and returns the one to act on. If that is not due
// yet, its NextCheck says when it is. fit tells whether the leader may own, and owns whether it
// does; without is what the policy decides if some nodes are left out.
func (r *retries) next(now time.Duration, d policy.Decision, fit, owns bool, without func(ids []string) policy.Decision) (_ policy.Decision, due bool) {
	if len(r.failed) == 0 {
		return d, true
	}
	since, pause := now-r.failedAt, handoverPause
	if !fit && since < handoverPause {
		if !slices.Contains(r.failed, d.To) {
			return d, true
		}
		if owns { // it stops answering first, as each further attempt may take a timeout
			d.NextCheck = time.Millisecond
			return d, false
		}
		if other := without(r.failed); other.Transfer {
			return other, true
		}
		pause = r.pause
	}
	if since < pause {
		d.NextCheck = min(d.NextCheck, pause-since)
		return d, false
	}
	r.failed = nil
	if !fit {
		r.pause = min(2*r.pause, handoverPause)
	}
	return d, true
}
