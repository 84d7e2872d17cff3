package hook

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file runs one command of a follower.

// run runs a command until it has ended, or a newer state overtakes it. It returns false if the command must be retried.
// It calls overdue if the command may never end, so that no failover waits for it any longer.
func (f *follower) run(ctx context.Context, now Present, c call, overdue func()) (ended bool) {
	var overtaken atomic.Bool
	if !f.overlap() {
		return f.execute(ctx, now, c, overdue, &overtaken)
	}
	current, done := f.while(context.WithoutCancel(ctx), headStart, func(p Present) bool { return p.State == now.State })
	defer done()
	result := make(chan bool, 1)
	f.commands.Go(func() { result <- f.execute(ctx, now, c, overdue, &overtaken) })
	select {
	case ended := <-result:
		return ended
	case <-current.Done():
	}
	overtaken.Store(true)
	f.count(&f.overtaken, 1)
	f.commands.Go(func() {
		if <-result; f.present().State != now.State {
			f.undone.Store(true)
			wait.Notify(f.wake)
		}
		f.count(&f.overtaken, -1)
	})
	return false
}

func (f *follower) count(commands *int, change int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*commands += change
}

// execute runs a command to its end, and reports the result. That of an overtaken command is no failure, because the
// newer state's command may have killed it.
func (f *follower) execute(ctx context.Context, now Present, c call, overdue func(), overtaken *atomic.Bool) (ended bool) {
	if now.State == Master {
		f.count(&f.claims, 1)
		defer f.count(&f.claims, -1)
	}
	file := f.settings()
	if file.Raft.HookTimeout == 0 {
		var done func()
		ctx, done = f.while(ctx, outdatedAfter, func(p Present) bool { return c.stillDue(now, p) && !overtaken.Load() })
		defer done()
		defer time.AfterFunc(outdatedAfter, func() {
			if overtaken.Load() {
				return
			}
			f.advance(now, (*progress).outlast)
			f.record.outlast(now.Subject)
			overdue()
		}).Stop()
	}
	entry := api.Hook{Kind: now.Kind, Name: now.Name, Hook: c.hook.Keyword, State: string(now.State)}
	f.advance(now, func(p *progress) { p.begin(&entry) })
	runner := f.runner
	if lingers := f.inherited.Load().lingering(c); lingers != nil {
		wanted, done := f.while(ctx, 0, func(p Present) bool { return c.stillDue(now, p) })
		defer done()
		runner = secondRun{runner, lingers, wanted, func() { overtaken.Store(true) }}
	}
	r, took := f.record.run(ctx, runner, entry, script.Command{
		Argv: append(c.hook.Argv[:len(c.hook.Argv):len(c.hook.Argv)], c.words...), User: c.hook.User, Group: c.hook.Group,
		Policy: file.Global.ScriptPolicy(), Env: environment(now, f.record.before(now.Subject)), Timeout: file.Raft.HookTimeout,
		Outlives: f.outlivesStop(now),
	}, func() bool { return overtaken.Load() || f.overlap() && !c.stillDue(now, f.present()) })
	attrs := []any{"hook", c.hook.Keyword, strings.ToLower(now.Kind), now.Name, "state", now.State, "took", took.Round(time.Millisecond)}
	if r.Left != nil {
		f.record.leave(now.Subject, &leftover{*r.Left, entry.Hook, time.Now().Add(-took).Round(0)})
		f.log.Warn("a hook goes on without the daemon", append(attrs, "pid", r.Left.PID)...)
		return false
	}
	if overtaken.Load() {
		f.log.Info("a hook of an earlier state has ended", append(attrs, "result", r.Text)...)
		return false
	}
	f.advance(now, func(p *progress) { p.end(entry.Hook, r) })
	ended = r.Exited && r.Status != exitTempFail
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
