package port

import (
	"testing"
	"time"
)

func TestReturnAttemptsGetRarer(t *testing.T) {
	start := time.Unix(1000, 0)
	var attempts returnAttempts
	count := func(from, to time.Duration) (n int) {
		for at := from; at < to; at += time.Second {
			var due bool
			if attempts, due = attempts.next(start.Add(at)); due {
				n++
			}
		}
		return n
	}
	for _, c := range []struct {
		what     string
		from, to time.Duration
		want     int
	}{
		{"a new detour is tried each second", 0, 5 * time.Second, 5},
		{"the pauses grow", 5 * time.Second, 10 * time.Minute, 23},
		{"a lasting detour is tried once a minute", 10 * time.Minute, 70 * time.Minute, 60},
		{"a later detour begins anew", 80 * time.Minute, 80*time.Minute + 5*time.Second, 5},
	} {
		if got := count(c.from, c.to); got != c.want {
			t.Errorf("%s: %d attempts, want %d", c.what, got, c.want)
		}
	}
}
