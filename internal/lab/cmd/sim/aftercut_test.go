package main

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// reunitesWithin is how long two owners may outlast the repair of the network.
const reunitesWithin = 2 * daemontest.Heartbeat

// afterCut bounds the excuses splitLAN and loneNodeCutOff.
type afterCut struct{ from, repaired time.Duration }

// unexplained returns the overlaps that begin before the cut, or end too long after its repair.
func (c afterCut) unexplained(overlaps []netlab.Violation) []netlab.Violation {
	return slices.DeleteFunc(slices.Clone(overlaps), func(v netlab.Violation) bool {
		return c.from <= v.From && v.To <= c.repaired+reunitesWithin
	})
}

func TestBoundsOfTwoOwnersAfterACut(t *testing.T) {
	// Times are in milliseconds. The cut lasts from 1000 to 3000.
	for name, tt := range map[string]struct {
		from, to time.Duration
		want     bool
	}{
		"the cut and two timeouts":   {1000, 3600, true},
		"the overlap begins earlier": {999, 2000, false},
		"the node yields too late":   {1500, 3601, false},
	} {
		const ms = time.Millisecond
		rest := afterCut{1000 * ms, 3000 * ms}.unexplained([]netlab.Violation{{From: tt.from * ms, To: tt.to * ms}})
		if got := len(rest) == 0; got != tt.want {
			t.Errorf("%s: excused %t, want %t", name, got, tt.want)
		}
	}
}
