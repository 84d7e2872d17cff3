package hook

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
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

func TestLongRetryEndsTheAlarmUnlessItHasATimeout(t *testing.T) {
	for _, c := range []struct {
		failures int
		timeout  time.Duration
		want     api.HookPhase
	}{{1, 0, api.HookEndless}, {1, time.Hour, api.HookRetrying}, {0, time.Hour, api.HookRunning}} {
		testutil.Synctest(t, func(t *testing.T) {
			b := newBench(t, func(_ string, run int) (time.Duration, int) {
				if run < c.failures {
					return time.Second, exitTempFail
				}
				return hangs, 0
			}, func(file *config.Config) { file.Raft.HookTimeout = c.timeout })
			defer b.end()
			b.is(Master, 1, 2*outdatedAfter)
			got, run, failed := b.MasterHooks()[0], b.Runs()[0], c.want == api.HookRetrying
			if got.Phase != c.want || (got.Result != "") != failed || run.Failed() != failed {
				t.Errorf("%+v: got %+v and %+v", c, got, run)
			}
		})
	}
}

func TestFailureOfARemovedHookIsForgotten(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(time.Second, 1))
		defer b.end()
		b.is(Master, 1, 5*time.Second)
		if !slices.ContainsFunc(b.Runs(), api.Hook.Failed) {
			t.Fatalf("got %+v", b.Runs())
		}
		without := config.Default("lb1")
		without.Instances = []*config.Instance{{Name: "A"}}
		b.mu.Lock()
		b.file = without
		b.mu.Unlock()
		b.is(Master, 1, 5*time.Second)
		if len(b.Runs()) > 0 || len(b.MasterHooks()) > 0 {
			t.Errorf("got %+v and %+v", b.Runs(), b.MasterHooks())
		}
	})
}

func TestFailedNotifyForMasterCountsAsAFailedTakeover(t *testing.T) {
	master, all := &config.Hook{Keyword: "notify_master"}, &config.Hook{Keyword: "notify"}
	for name, c := range map[string]struct {
		hooks  config.Hooks
		state  State
		status int
		want   bool
	}{
		"alone":                {config.Hooks{Any: all}, Master, 1, true},
		"beside notify_master": {config.Hooks{Master: master, Any: all}, Master, 1, true},
		"a success":            {config.Hooks{Any: all}, Master, 0, false},
		"for BACKUP":           {config.Hooks{Any: all}, Backup, 1, false},
	} {
		p := progress{complete: true, failures: make(map[string]script.Result)}
		p.end("notify", script.Result{Exited: true, Status: c.status, Text: "failed"})
		var now Present
		now.State, now.Hooks = c.state, c.hooks
		if got, reported := p.masterHook(now, time.Now()); reported != c.want || reported && (got.Hook != "notify" || got.Phase != api.HookFailed) {
			t.Errorf("%s: masterHook = %+v, %v; want a failure of notify: %v", name, got, reported, c.want)
		}
	}
}
