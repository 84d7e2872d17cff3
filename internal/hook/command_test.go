package hook

import (
	"strings"
	"testing"
	"time"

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
				b.OverlapByDefault = func() bool { return tt.routed }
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
