package main

import (
	"errors"
	"testing"
	"time"
)

// of is a timing of values taken while the machine did not stall.
func of(values ...time.Duration) timing {
	var ss []sample
	for _, v := range values {
		ss = append(ss, sample{Value: v})
	}
	return timingOf(ss, 10*ms)
}

// TestTwoAnsweringNodesFailTheRun: wherever two raftvip nodes answered, the run fails; keepalived's
// are findings.
func TestTwoAnsweringNodesFailTheRun(t *testing.T) {
	two := trialSummary(1, ms)
	for _, tt := range []struct {
		name string
		r    report
		bad  bool
	}{
		{"none", report{Gaps: []gap{{Ours: true, Overlap: trialSummary(20, 0)}}}, false},
		{"keepalived", report{Gaps: []gap{{Overlap: two}}, Load: []load{{Overlap: ms}}}, false},
		{"a gap", report{Gaps: []gap{{Ours: true, Overlap: two}}}, true},
		{"load", report{Load: []load{{Ours: true, Overlap: ms}}}, true},
		{"addresses", report{Overlaps: []time.Duration{0, ms}}, true},
	} {
		err := tt.r.verdict()
		if errors.Is(err, errOverlap) != tt.bad {
			t.Errorf("%s: %v", tt.name, err)
		}

	}
}
