package cloud

import (
	"testing"
	"time"
)

func TestRetryAfterHeader(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"":                              0,
		"7":                             7 * time.Second,
		"Fri, 02 Jan 2026 03:04:15 GMT": 10 * time.Second,
		"soon":                          0,
	} {
		if got := retryAfter(header, now); got != want {
			t.Errorf("%q: %s, not %s", header, got, want)
		}
	}
}

func TestMoveBudgetRefillsOverTime(t *testing.T) {
	b := budget{max: 4} // two at once, and one each half an hour
	now := 100 * time.Hour
	for _, step := range []struct {
		after time.Duration
		moves int // that are free then
	}{{0, 2}, {0, 0}, {30 * time.Minute, 1}, {15 * time.Minute, 0}, {15 * time.Minute, 1}, {24 * time.Hour, 2}} {
		now += step.after
		moves := 0
		for ; b.wait(now) <= 0; moves++ {
			b.spend(now)
		}
		if moves != step.moves {
			t.Errorf("after %s: %d moves, not %d", step.after, moves, step.moves)
		}
	}
}
