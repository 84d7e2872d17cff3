package grouprunner

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/health"
)

func TestSimultaneousElectionsShareTheReports(t *testing.T) {
	var reports rankedReports
	began := time.Now()
	for _, tt := range []struct{ asked, read time.Duration }{{0, 0}, {rankedFor - 1, 0}, {rankedFor, rankedFor}, {time.Second, time.Second}} {
		got := reports.get(began.Add(tt.asked), func() map[string]health.Seen { return map[string]health.Seen{"a": {Age: tt.asked}} })
		if seen, ok := got["a"]; !ok || seen.Age != tt.read {
			t.Errorf("at %v: %+v, want the copy from %v", tt.asked, got, tt.read)
		}
	}
}
