package vip

import (
	"testing"
	"time"
)

func TestRepeatedRemovalIsDetected(t *testing.T) {
	for _, tt := range []struct {
		name     string
		gap      time.Duration
		removals int
		war      bool
	}{
		{"a few at once are none", 50 * time.Millisecond, contestAfter - 1, false},
		{"many at once", 50 * time.Millisecond, contestAfter, true},
		{"every few seconds", 6 * time.Second, contestAfter, true},
		{"seldom, however many", 7 * time.Second, 100, false},
		{"each a row of its own", 2 * contestWindow, 100, false},
	} {
		var g removalTracker
		now, told, began := time.Hour, 0, 0
		for range tt.removals {
			line, begins := g.removed(now)
			if line {
				told++
			}
			if begins {
				began++
			}
			now += tt.gap
		}
		if g.contested != tt.war || (began == 1) != tt.war || began > 1 || (g.why() != "") != tt.war {
			t.Errorf("%s: war %v, began %d times, %q", tt.name, g.contested, began, g.why())
		}
		if want := min(tt.removals, contestQuiet); tt.gap < contestWindow && told != want {
			t.Errorf("%s: %d lines, want %d", tt.name, told, want)
		}
		if g.settle(now+contestWindow) != tt.war || g.total != 0 || g.pause() != readdPause {
			t.Errorf("%s: not over: %+v", tt.name, g)
		}
	}
}
