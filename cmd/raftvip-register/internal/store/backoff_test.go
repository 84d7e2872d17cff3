package store

import (
	"io"
	"testing"
	"time"
)

func TestRefusedLoginsAreSpacedOut(t *testing.T) {
	for urgent, want := range map[bool]int{false: 4, true: 15} {
		var r refusal
		logins, start := 0, time.Now()
		for now := start; now.Sub(start) < 10*time.Minute; now = now.Add(100 * time.Millisecond) {
			if r.stands(now, "key", urgent) == nil {
				logins++
				r.record(now, urgent, io.EOF)
			}
		}
		if logins != want {
			t.Errorf("urgent %t: %d logins in ten minutes, want %d", urgent, logins, want)
		}
		if r.stands(start, "another key", urgent) != nil {
			t.Error("a new key has to wait")
		}
	}
}
