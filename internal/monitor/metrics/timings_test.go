package metrics

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// Members come and go in a cluster that nobody scrapes.
func TestTimingsWithoutAScrapeAreBounded(t *testing.T) {
	timings := NewTimings()
	for i := range 10 * state.MaxNodes {
		timings.RoundTrip(fmt.Sprint("n", i), time.Millisecond)
		kept := 0
		for range timings.roundTrips.all.Range {
			kept++
		}
		if kept > state.MaxNodes || i < state.MaxNodes && kept != i+1 {
			t.Fatalf("%d histograms after %d members", kept, i+1)
		}
	}
}
