// Package backoff calculates pauses that double. It has no state, clock or jitter, so that state machines can
// use it and simulations replay.
package backoff

import "time"

// Next returns the pause that follows last, which is 0 at the start.
func Next(last, first, limit time.Duration) time.Duration { return min(max(2*last, first), limit) }

// Nth returns the pause after n failures in a row. It is first up to n = 1, and doubles at most 16 times.
func Nth(n int, first, limit time.Duration) time.Duration {
	return min(first<<min(max(n-1, 0), 16), limit)
}
