package backoff

import (
	"math"
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	var last time.Duration
	for i, want := range []time.Duration{3, 6, 12, 20, 20} {
		last = Next(last, 3, 20)
		if nth := Nth(i+1, 3, 20); last != want || nth != want {
			t.Errorf("pause %d: Next = %d and Nth = %d, want %d", i+1, last, nth, want)
		}
	}
	if low, high := Nth(0, time.Second, time.Hour), Nth(math.MaxInt, time.Second, time.Hour); low != time.Second || high != time.Hour {
		t.Errorf("Nth at the extremes = %s and %s, want 1s and 1h", low, high)
	}
}
