package hook

import (
	"context"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
)

var promotion = config.Pos{File: "f", Line: 1}

// heirBench has a predecessor that ends after a second, in a state of instance A.
func heirBench(t *testing.T, last State, unfinished bool) *bench {
	b := idleBench(t, at(0, 0), func(c *config.Config) {
		c.Startup, c.Shutdown = config.Once{Hook: notify("start")}, config.Once{Hook: notify("finish")}
		c.Instances[0].Hooks.Master.Pos = promotion
	})
	b.Inherit = func(ctx context.Context) (Inheritance, error) {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
		return Inheritance{States: map[Subject]State{{Instance, "A"}: last}, Unfinished: map[config.Pos]bool{promotion: unfinished}}, ctx.Err()
	}
	return b.start()
}

func TestInheritedStateRunsNoHook(t *testing.T) {
	for name, c := range map[string]struct {
		last, first State
		unfinished  bool
		want        []string
	}{
		"a master":               {last: Master, first: Master},
		"a backup":               {last: Backup, first: Backup},
		"a fault":                {last: Backup, first: Fault},
		"an unfinished hook":     {last: Master, first: Master, unfinished: true, want: []string{"1s A master"}},
		"a master without lease": {last: Master, first: Backup, want: []string{"1s A backup"}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := heirBench(t, c.last, c.unfinished)
				b.is(c.first, 1, 2*time.Second)
				b.is(Master, 2, time.Second)
				b.end()
				b.Shutdown()
				b.want(append(c.want, "2s A master", "3s A stop", "3s finish")...)
			})
		})
	}
}

// The follower's goroutine can look between Hooks.takeInherited and the first update.
func TestInheritedFailureMayComeBeforeTheFirstState(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0))
		f, now := newFollower(b.Hooks), Present{Subject: Subject{Instance, "B"}, State: Master, Hooks: hooksOf("B")}
		f.inherited.Store(&inherited{done{}.in(now), map[string]script.Result{now.Hooks.Master.Keyword: {Exited: true, Status: 1}}, nil})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); f.follow(ctx, ctx, ctx) }()
		time.Sleep(time.Second)
		f.update(now)
		time.Sleep(time.Second)
		b.want("1s B master")
		cancel()
		<-ended
		b.end()
	})
}

func TestStopBesideAnotherProgramRunsNoHook(t *testing.T) {
	for _, bequeaths := range []bool{false, true} {
		testutil.Synctest(t, func(t *testing.T) {
			b := heirBench(t, Master, false)
			if bequeaths {
				b.is(Master, 1, 2*time.Second)
				b.Bequeath()
				b.set()
			}
			b.end()
			b.Shutdown()
			b.want()
		})
	}
}
