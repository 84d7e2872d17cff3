package hook

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// firstPause is the delay before retrying a command that did not complete. It doubles up to
	// lastPause.
	firstPause = time.Second
	lastPause  = time.Minute
	// exitTempFail is the exit status with which a command asks to be retried (EX_TEMPFAIL in
	// sysexits.h).
	exitTempFail = 75
)

// A Runner runs commands: a script.Executor.
type Runner interface {
	Run(context.Context, script.Command) script.Result
}

// A follower runs the commands of one subject in sequence. When it falls behind, it skips to the
// newest state.
type follower struct {
	runner   Runner
	settings func() *config.Config
	log      *slog.Logger
	record   *record
	activity *activity
	wake     chan struct{} // cap 1
	ended    chan struct{} // closed when it runs nothing more

	mu      sync.Mutex
	initial Present // the first state
	now     Present
}

func newFollower(h *Hooks) *follower {
	return &follower{
		runner: h.Runner, settings: h.File, log: h.Log, record: h.record, activity: h.activity,
		wake: make(chan struct{}, 1), ended: make(chan struct{}),
	}
}

// update passes the subject's current state to the follower. It does not block.
func (f *follower) update(now Present) {
	f.mu.Lock()
	old := f.now
	f.now = now
	if f.initial.State == Unknown {
		f.initial = now
	}
	f.mu.Unlock()
	if old.State == now.State && old.Ownership == now.Ownership && old.Lower == now.Lower && old.Last == now.Last && old.Hooks == now.Hooks {
		return // nothing else is due
	}
	wait.Notify(f.wake)
}

func (f *follower) present() Present {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

// nextState returns the state to run commands for. A subject that starts as BACKUP is reported as
// BACKUP first, as in keepalived, however soon it becomes MASTER.
func (f *follower) nextState(first bool) Present {
	f.mu.Lock()
	defer f.mu.Unlock()
	if first && !f.now.Last {
		return f.initial
	}
	return f.now
}

// follow runs the pending commands until those of the subject's last state have run, or final ends.
// ctx applies to the commands of all earlier states.
func (f *follower) follow(ctx, final context.Context) {
	var d done
	var pause time.Duration
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for first := true; final.Err() == nil; {
		select {
		case <-f.wake: // discard the wake-up for the state that is read now
		default:
		}
		now := f.nextState(first)
		if now.State != Unknown && !d.is(now) {
			d, pause = d.in(now), 0
		}
		if now.Last {
			ctx = final
		}
		next := d
		all, newer := true, false
		calls, ended := due(d, now), func() {}
		if retry := pause > 0; len(calls) > 0 && !retry {
			ended = f.activity.begin(now.OwnedBy)
		}
		for _, c := range calls {
			if newer = !first && f.present().State != now.State; newer {
				break
			}
			if f.run(ctx, now, c) {
				next = next.after(now, c)
			} else {
				all = false
			}
		}
		ended()
		d = next
		if first && now.State != Unknown {
			first = false
			newer = f.present().State != now.State
		}
		switch {
		case newer:
			continue
		case all && now.State != Unknown:
			f.record.reached(now)
		}
		if now.Last {
			return
		}
		timer.Stop()
		if !all {
			pause = min(max(2*pause, firstPause), lastPause)
			timer.Reset(pause)
		}
		select {
		case <-f.wake:
		case <-timer.C:
		case <-final.Done():
		}
	}
}

// run runs a command and reports the result. It returns false if the command must be retried.
func (f *follower) run(ctx context.Context, now Present, c call) (ended bool) {
	file := f.settings()
	entry := api.Hook{Kind: now.Kind, Name: now.Name, Hook: c.hook.Keyword, State: string(now.State)}
	r, took := f.record.run(ctx, f.runner, entry, script.Command{
		Argv: append(c.hook.Argv[:len(c.hook.Argv):len(c.hook.Argv)], c.words...), User: c.hook.User, Group: c.hook.Group,
		Policy: file.Global.ScriptPolicy(), Env: environment(now, f.record.before(now.Subject)), Timeout: file.Raft.HookTimeout,
	})
	ended = r.Exited && r.Status != exitTempFail
	attrs := []any{"hook", c.hook.Keyword, strings.ToLower(now.Kind), now.Name, "state", now.State, "took", took.Round(time.Millisecond)}
	switch {
	case r.Exited && r.Status == 0:
		f.log.Info("hook "+r.Text, attrs...)
	case ended:
		f.log.Warn("hook "+r.Text, append(attrs, "output", r.Output)...)
	default:
		f.log.Warn("hook "+r.Text+"; retrying while this state lasts", append(attrs, "output", r.Output)...)
	}
	return ended
}

// environment returns the variables that give a command details beyond its arguments.
func environment(now Present, before State) []string {
	name := "RAFTVIP_INSTANCE"
	if now.Kind == Group {
		name = "RAFTVIP_SYNC_GROUP"
	}
	return []string{
		name + "=" + now.Name,
		"RAFTVIP_GROUP=" + now.OwnedBy,
		"RAFTVIP_STATE=" + string(now.State),
		"RAFTVIP_PREVIOUS_STATE=" + string(before),
		fmt.Sprintf("RAFTVIP_TERM=%d", now.Ownership.Term),
		fmt.Sprintf("RAFTVIP_PRIORITY=%d", now.Priority),
		"RAFTVIP_REASON=" + display.Line(now.Reason),
		"RAFTVIP_ADDRESSES=" + display.Join(now.Addresses, " "),
	}
}

func lastLine(s string) string {
	s = strings.TrimRight(s, "\n")
	return s[strings.LastIndexByte(s, '\n')+1:]
}
