package service

import (
	"testing"
	"time"
)

// touch creates the marker and then sets its time, so one start of the tracking unit can show two markers.
func TestServiceThatRanBeforeItsTrackingIsNotJustStarted(t *testing.T) {
	var s tracked
	now := time.Now()
	s.hear(Unit{ActiveState: "active", SubState: "running"}, time.Time{})
	s.judge(now)
	for i, step := range []struct{ setUp, justStarted bool }{{false, false}, {false, false}, {true, true}} {
		now = now.Add(time.Millisecond)
		s.setUp = step.setUp
		s.see(now, now)
		s.judge(now)
		if got := describe(s.shown, now); got.JustStarted() != step.justStarted {
			t.Errorf("marker %d: JustStarted of %+v is %v, want %v", i, got, got.JustStarted(), step.justStarted)
		}
	}
}
