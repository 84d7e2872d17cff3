package main

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// takeoverCuts finds the excuse cutOffInTakeover: a node is isolated while it replaces a paused peer. Its lease
// from the gateway's last answer runs on, and the peer resumes without having heard of it.
type takeoverCuts struct {
	paused [2]bool
	// at has the instants at which such nodes were isolated.
	at []time.Duration
}

func (s *takeoverCuts) began(now time.Duration, node int, fault string) {
	s.paused[node] = fault == "stall"
	if fault == "partition" && s.paused[1-node] {
		s.at = append(s.at, now)
	}
}

func (s *takeoverCuts) healed(node int) { s.paused[node] = false }

// explain reports whether each overlap ends within a timeout of such a cut.
func (s *takeoverCuts) explain(overlaps []netlab.Violation) bool {
	for _, v := range overlaps {
		covers := func(cut time.Duration) bool { return cut <= v.From && v.To <= cut+daemontest.Heartbeat }
		if !slices.ContainsFunc(s.at, covers) {
			return false
		}
	}
	return true
}

func TestBoundsOfACutInATakeover(t *testing.T) {
	// Times are in milliseconds. The second fault begins at 1000.
	for name, tt := range map[string]struct {
		first, second string
		firstHasEnded bool
		from, to      time.Duration
		want          bool
	}{
		"the rest of a lease":        {"stall", "partition", false, 1100, 1300, true},
		"longer than a lease":        {"stall", "partition", false, 1100, 1301, false},
		"the overlap begins earlier": {"stall", "partition", false, 999, 1200, false},
		"the peer has resumed":       {"stall", "partition", true, 1100, 1200, false},
		"the peer had another fault": {"kill -9", "partition", false, 1100, 1200, false},
		"the node can still send":    {"stall", "deaf", false, 1100, 1200, false},
	} {
		const ms = time.Millisecond
		var s takeoverCuts
		s.began(0, 0, tt.first)
		if tt.firstHasEnded {
			s.healed(0)
		}
		s.began(1000*ms, 1, tt.second)
		if got := s.explain([]netlab.Violation{{From: tt.from * ms, To: tt.to * ms}}); got != tt.want {
			t.Errorf("%s: excused %t, want %t", name, got, tt.want)
		}
	}
}
