package hook

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestEndlessCommandDelaysMovesOnlyForATime(t *testing.T) {
	for _, c := range []struct {
		state           State
		timeout, delays time.Duration
	}{{Master, 0, time.Minute}, {Backup, 0, time.Minute}, {Backup, 10 * time.Minute, 10 * time.Minute}} {
		testutil.Synctest(t, func(t *testing.T) {
			b := newBench(t, at(hangs, 0), func(file *config.Config) { file.Raft.HookTimeout = c.timeout })
			defer b.end()
			b.is(c.state, 1, c.delays-time.Second)
			before := b.Activity("default").Running
			if b.is(c.state, 1, 5*time.Second); !before || b.Activity("default").Running {
				t.Errorf("%+v: running went from %v to %v", c, before, b.Activity("default").Running)
			}
		})
	}
}

func TestActivityShowsTheWaitForThePreviousOwner(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(10*time.Second, 0))
		defer b.end()
		b.predecessor = 2 * time.Minute
		b.is(Master, 1, b.predecessor-time.Second)
		if got := b.Activity("default"); !got.Waiting || !got.Running {
			t.Errorf("during the wait: %+v", got)
		}
		b.is(Master, 1, 2*time.Second)
		if got := b.Activity("default"); got.Waiting || got.Waited == 0 || !got.Running {
			t.Errorf("after the wait: %+v", got)
		}
	})
}
