package check

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

func TestFallCountsFromTheEndOfAnExcuse(t *testing.T) {
	slowFailure := fakeRun{takes: 600 * ms, out: script.Exited(1)}
	for _, c := range []struct {
		name, excused string
		selects       bool
		failsAt       time.Duration
	}{
		{"an excused script", "a", false, 22600 * ms},
		{"the script of another group", "b", false, 2600 * ms},
		{"a script that selects the owner", "a", true, 2600 * ms},
	} {
		sim(t, c.name, func(t *testing.T) {
			b := newBench(t, inTurn(ok0, slowFailure), chk("a", 0, riseFall(1, 2), func(s *config.Script) { s.SelectsOwner = c.selects }))
			defer b.end()
			b.at(500 * ms)
			defer time.AfterFunc(20*time.Second, b.Excuse(testConfig(chk(c.excused, 0)).Instances)).Stop()
			b.at(c.failsAt - ms)
			before := b.Report().Faults
			if b.at(c.failsAt); len(before) != 0 || len(b.Report().Faults) != 1 {
				t.Errorf("the faults went from %q to %q", before, b.Report().Faults)
			}
		})
	}
}
