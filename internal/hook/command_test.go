package hook

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// slowMaster lets only the command for MASTER take long.
func slowMaster(takes time.Duration) func(string, int) (time.Duration, int) {
	return func(command string, _ int) (time.Duration, int) {
		if strings.HasSuffix(command, "master") {
			return takes, 0
		}
		return 0, 0
	}
}

func overlapping(c *config.Config) { c.Raft.HookOverlap = "on" }

// wantOverlapping is want, and demands that two commands have run at once.
func (b *bench) wantOverlapping(calls ...string) {
	b.t.Helper()
	b.run.mu.Lock()
	if !b.run.twice {
		b.t.Error("no command has run beside another")
	}
	b.run.twice = false
	b.run.mu.Unlock()
	b.want(calls...)
}

func TestWhenANewerStateOvertakesACommand(t *testing.T) {
	for name, tt := range map[string]struct {
		keyword                string
		routed, waits, overlap bool
	}{
		"the default":             {},
		"under routed":            {routed: true, overlap: true},
		"the same with hook_wait": {routed: true, waits: true},
		"on":                      {keyword: "on", overlap: true},
		"off under routed":        {keyword: "off", routed: true},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, slowMaster(30*time.Second), func(c *config.Config) {
					if c.Raft.HookOverlap = tt.keyword; tt.waits {
						c.Written = map[string]config.Pos{"raft/hook_wait": {}}
					}
				})
				b.Routed = func() bool { return tt.routed }
				b.is(Master, 1, 5*time.Second)
				b.is(Backup, 1, time.Minute)
				if tt.overlap {
					b.wantOverlapping("0s A master", "5s A backup", "30s A backup") // the late promotion is undone
				} else {
					b.want("0s A master", "30s A backup")
				}
				b.end()
			})
		})
	}
}

func TestOvertakenCommandHasAHeadStart(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, slowMaster(30*time.Second), overlapping)
		b.is(Master, 1, time.Millisecond)
		b.is(Backup, 1, time.Minute)
		b.wantOverlapping("0s A master", "1s A backup", "30s A backup")
		b.end()
	})
}

func TestStageFollowsTheCommandsOfAGroup(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, slowMaster(30*time.Second), overlapping)
		for _, step := range []struct {
			state State
			term  uint64
			after time.Duration
			want  Stage
		}{
			{Backup, 1, time.Second, Idle},
			{Master, 2, time.Second, Claiming},
			{Master, 2, time.Minute, Claimed},
			{Master, 3, 5 * time.Second, Claiming},
			{Backup, 3, 5 * time.Second, Claiming}, // the request of the overtaken command may still arrive
			{Backup, 3, time.Minute, Idle},
		} {
			if b.is(step.state, step.term, step.after); b.Stage("default") != step.want || b.Stage("other") != Idle {
				t.Errorf("%v after %s in term %d, the stage is %d, want %d", step.after, step.state, step.term, b.Stage("default"), step.want)
			}
		}
		b.end()
	})
}

func TestRepetitionRunsTheMasterHookAgain(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, slowMaster(10*time.Second), overlapping)
		for _, repeat := range []uint64{0, 1, 1} {
			b.set(Present{Subject: Subject{Instance, "A"}, State: Master, Ownership: Ownership{Term: 1, Repeat: repeat}, OwnedBy: "default"})
			time.Sleep(5 * time.Second)
		}
		time.Sleep(time.Minute)
		b.want("0s A master", "10s A master")
		b.end()
	})
}

func TestNewestStateRunsLastHoweverAnOlderCommandEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		takes  time.Duration
		status int
		again  string
	}{
		"it fails in its last line": {4 * time.Second, 1, "4s A backup"},
		"it asks for a retry":       {4 * time.Second, exitTempFail, "4s A backup"},
		"it is killed":              {hangs, 0, "1m0s A backup"},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, func(command string, _ int) (time.Duration, int) {
					if command == "A master" {
						return tt.takes, tt.status
					}
					return 0, 0
				}, overlapping)
				b.is(Master, 1, 2*time.Second)
				b.is(Backup, 1, 2*time.Minute)
				b.wantOverlapping("0s A master", "2s A backup", tt.again)
				b.end()
			})
		})
	}
}

func TestStopRunsAfterAnOvertakenCommand(t *testing.T) {
	for name, tt := range map[string]struct {
		takes             time.Duration
		demoted, stopHook bool
		want              []string
	}{
		"a promotion":           {4 * time.Second, false, true, []string{"0s A master", "4s A stop"}},
		"an endless one":        {hangs, false, true, []string{"0s A master", "6s A stop"}},
		"after a demotion":      {4 * time.Second, true, true, []string{"0s A master", "1s A backup", "4s A stop"}},
		"without notify_stop":   {4 * time.Second, true, false, []string{"0s A master", "1s A backup", "4s A backup"}},
		"the same, not demoted": {4 * time.Second, false, false, []string{"0s A master"}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, slowMaster(tt.takes), overlapping, func(c *config.Config) {
					if !tt.stopHook {
						c.Instances[0].Hooks.Stop = nil
					}
				})
				b.is(Master, 1, time.Second)
				if tt.demoted {
					b.is(Backup, 1, 0)
				}
				time.Sleep(time.Second)
				b.end()
				if tt.demoted {
					b.wantOverlapping(tt.want...)
				} else {
					b.want(tt.want...)
				}
			})
		})
	}
}

// masterRunsAt returns the calls of the command for MASTER at those seconds.
func masterRunsAt(seconds ...time.Duration) (calls []string) {
	for _, s := range seconds {
		calls = append(calls, (s*time.Second).String()+" A master")
	}
	return calls
}

func TestRoutedMasterHookPausesUpToTwoMinutes(t *testing.T) {
	for name, tt := range map[string]struct {
		status  int
		repeats bool
		want    []string
	}{
		"retries":     {exitTempFail, false, masterRunsAt(0, 1, 3, 7, 15, 31, 63, 127, 247, 367, 400)},
		"repetitions": {0, true, masterRunsAt(0, 1, 2, 4, 8, 16, 32, 64, 128, 248, 368, 400)},
		"both":        {exitTempFail, true, masterRunsAt(0, 1, 3, 7, 15, 31, 63, 127, 247, 367, 400)},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, func(string, int) (time.Duration, int) { return 0, tt.status })
				b.Routed = func() bool { return true }
				now := Present{Subject: Subject{Instance, "A"}, State: Master, Ownership: Ownership{Term: 1}, OwnedBy: "default"}
				for range 400 {
					b.set(now)
					if hooks := b.MasterHooks(); tt.status != 0 && hooks[0].Phase != api.HookRetrying {
						t.Fatalf("MasterHooks() = %+v, want a hook that is being retried", hooks)
					}
					time.Sleep(time.Second)
					synctest.Wait()
					if tt.repeats {
						now.Ownership.Repeat++
					}
				}
				now.Ownership.Term++ // a new ownership does not wait
				b.set(now)
				b.want(tt.want...)
				b.end()
			})
		})
	}
}

func TestPauseOfRepetitionsEndsAfterAQuietTime(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, slowMaster(0))
		b.Routed = func() bool { return true }
		for repeat, lasts := range []time.Duration{1, 1, 2, 4, 992, 1, 10} {
			b.set(Present{Subject: Subject{Instance, "A"}, State: Master, Ownership: Ownership{Term: 1, Repeat: uint64(repeat)}, OwnedBy: "default"})
			time.Sleep(lasts * time.Second)
		}
		b.want(masterRunsAt(0, 1, 2, 4, 8, 1000, 1001)...)
		b.end()
	})
}
