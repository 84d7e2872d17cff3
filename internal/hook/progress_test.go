package hook

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestFailureOfATakeoverStandsUntilARunSucceeds(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, func(_ string, run int) (time.Duration, int) {
			return 2 * time.Second, map[int]int{0: exitTempFail, 1: exitTempFail}[run]
		})
		defer b.end()
		b.predecessor = 3 * time.Second
		b.is(Master, 1, 500*time.Millisecond)
		var phases []api.HookPhase
		for ; len(b.MasterHooks()) > 0; time.Sleep(time.Second) {
			phase := b.MasterHooks()[0].Phase
			if phases = append(phases, phase); slices.ContainsFunc(b.Runs(), api.Hook.Failed) != (phase == api.HookRetrying) {
				t.Errorf("while %s, the record has %+v", phase, b.Runs())
			}
		}
		if got := fmt.Sprint(slices.Compact(phases)); got != "[starting waiting running retrying]" || b.Runs()[0].Failed() || b.Runs()[0].Running {
			t.Errorf("the phases are %s, and the record has %+v", got, b.Runs())
		}
	})
}

func TestHookThatIsTheServiceEndsItsAlarm(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, func(string, int) (time.Duration, int) { return hangs, 0 })
		defer b.end()
		b.is(Master, 1, 2*outdatedAfter)
		if got := b.MasterHooks(); len(got) != 1 || got[0].Phase != api.HookEndless {
			t.Errorf("got %+v", got)
		}
	})
}
