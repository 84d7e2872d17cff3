package main

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	// reportedAfter is how long the gateway must be silent before a node advertises that.
	reportedAfter = daemontest.Heartbeat
	// reportLasts is how long a node may go on advertising that after its fault, because it asks only so often.
	reportLasts = 500 * time.Millisecond
	// yieldsWithin is how soon two owners that hear each other again must be one.
	yieldsWithin = daemontest.Heartbeat

	notYet = time.Duration(math.MaxInt64 / 2)
)

// A cut is a fault that keeps a node from its gateway. until is notYet while it lasts.
type cut struct {
	name        string
	from, until time.Duration
}

// isReportedAt reports whether the last advertisement that left the node may say that it misses the gateway.
func (c cut) isReportedAt(now time.Duration) bool {
	if c.name == "" || now-c.from <= reportedAfter {
		return false
	}
	if c.until == notYet {
		return c.name == "deaf" // under the other cuts it sends nothing
	}
	return now-c.until <= reportLasts
}

// staleReports finds the excuse staleReport: a node stops receiving while its peer reports a silent gateway.
// It then believes that the gateway has failed, and serves with a carrier alone.
type staleReports struct {
	last [2]*cut
	// excused are the cuts of such nodes.
	excused []*cut
}

func (s *staleReports) began(now time.Duration, node int, fault string) {
	if !slices.Contains([]string{"partition", "mute", "deaf"}, fault) {
		return
	}
	s.last[node] = &cut{name: fault, from: now, until: notYet}
	if peer := s.last[1-node]; fault != "mute" && peer != nil && peer.isReportedAt(now) {
		s.excused = append(s.excused, s.last[node])
	}
}

func (s *staleReports) healed(now time.Duration, node int) {
	if c := s.last[node]; c != nil {
		c.until = min(c.until, now)
	}
}

// end returns when the last excuse ends, or 0.
func (s *staleReports) end() (at time.Duration) {
	for _, c := range s.excused {
		at = max(at, c.until+yieldsWithin)
	}
	return at
}

// explain reports whether each overlap lies within the cut of such a node, and the time to yield.
func (s *staleReports) explain(overlaps []netlab.Violation) bool {
	for _, v := range overlaps {
		covers := func(c *cut) bool { return c.from <= v.From && v.To <= c.until+yieldsWithin }
		if !slices.ContainsFunc(s.excused, covers) {
			return false
		}
	}
	return true
}

func TestBoundsOfAStaleReport(t *testing.T) {
	// Times are in milliseconds. The first fault begins at 0, and the second lasts 2000.
	for name, tt := range map[string]struct {
		first, second       string
		firstEnds, secondAt time.Duration
		from, to            time.Duration
		want                bool
	}{
		"just after the peer's fault":        {"mute", "deaf", 400, 900, 900, 3200, true},
		"while the peer only sends":          {"deaf", "partition", 1000, 400, 1500, 2400, true},
		"the peer has asked again":           {"mute", "deaf", 400, 901, 1500, 2000, false},
		"the peer has not missed it yet":     {"mute", "deaf", 100, 300, 1000, 2000, false},
		"the peer could not send its report": {"partition", "deaf", 1000, 400, 1500, 2000, false},
		"the node hears the correction":      {"mute", "mute", 400, 600, 1000, 2000, false},
		"the peer had another fault":         {"kill -9", "deaf", 400, 600, 1000, 2000, false},
		"the overlap begins earlier":         {"mute", "deaf", 400, 900, 899, 2000, false},
		"the node yields too late":           {"mute", "deaf", 400, 900, 900, 3201, false},
	} {
		const ms = time.Millisecond
		var s staleReports
		s.began(0, 0, tt.first)
		if tt.firstEnds < tt.secondAt {
			s.healed(tt.firstEnds*ms, 0)
		}
		s.began(tt.secondAt*ms, 1, tt.second)
		s.healed(tt.firstEnds*ms, 0)
		s.healed((tt.secondAt+2000)*ms, 1)
		if got := s.explain([]netlab.Violation{{From: tt.from * ms, To: tt.to * ms}}); got != tt.want {
			t.Errorf("%s: excused %t, want %t", name, got, tt.want)
		}
	}
}
