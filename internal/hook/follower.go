package hook

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// exitTempFail is the exit status with which a command asks to be retried (EX_TEMPFAIL in
	// sysexits.h).
	exitTempFail = 75
	// outdatedAfter is how long a command without hook_timeout may delay a failover, or the commands of a newer state.
	outdatedAfter = time.Minute
	// headStart is how long a command runs alone under hook_overlap. States can follow each other within milliseconds,
	// and the commands would then take effect in any order.
	headStart = time.Second
)

var errOutdated = errors.New("a newer state or command waits")

// A Runner runs commands: a script.Executor.
type Runner interface {
	Run(context.Context, script.Command) script.Result
}

// A follower runs the commands of one subject in sequence. When it falls behind, it skips to the
// newest state. Under hook_overlap it leaves the command of an older state running meanwhile.
type follower struct {
	runner   Runner
	settings func() *config.Config
	log      *slog.Logger
	record   *record
	activity *activity
	order    *order
	released AwaitRelease
	overlap  func() bool
	routed   func() bool
	mounted  func(group string) []string
	wake     chan struct{} // cap 1
	ended    chan struct{} // closed when it runs nothing more

	mu       sync.Mutex
	initial  Present // the first state
	now      Present
	progress progress // of now
	requests []request
	release  Release
	// disks are the shared ones that were mounted when the pending release began.
	disks []string
	// watches are called with each new state, by the context that they end.
	watches map[context.Context]func(Present)
	// overtaken counts the commands of older states that still run, and claims those for MASTER that run.
	overtaken, claims int

	// inherited, if not nil, is what a predecessor has run for the first state.
	inherited atomic.Pointer[inherited]

	commands sync.WaitGroup
	// undone means that an overtaken command has ended. Even one that failed may have had its effect. The newer state's commands then run again.
	undone atomic.Bool
}

func newFollower(h *Hooks) *follower {
	return &follower{
		runner: h.Runner, settings: h.File, log: h.Log, record: h.record, activity: h.activity, order: h.order, released: h.AwaitRelease,
		overlap: h.overlap, routed: h.routed, mounted: h.Disks, wake: make(chan struct{}, 1), ended: make(chan struct{}), watches: make(map[context.Context]func(Present)),
	}
}

// update passes the subject's current state to the follower. It does not block.
func (f *follower) update(now Present) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.now
	f.now = now
	f.inherited.Store(f.inherited.Load().in(now))
	if !f.progress.of.is(now) {
		f.progress = f.progress.next(now, time.Now())
	}
	if f.initial.State == Unknown {
		f.initial = now
	}
	for _, watch := range f.watches {
		watch(now)
	}
	if !sameCommandsDue(old, now) {
		wait.Notify(f.wake) // under mu, so that nextState finds it together with the state
	}
}

// sameCommandsDue reports whether a change from a to b makes no further command due.
func sameCommandsDue(a, b Present) bool {
	return a.State == b.State && a.Ownership == b.Ownership && a.Urgent == b.Urgent && a.Lower == b.Lower && a.Last == b.Last && a.Hooks == b.Hooks
}

func (f *follower) present() Present {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

// while returns a context that ends when the state no longer fulfils wanted, but no sooner than least from now.
func (f *follower) while(ctx context.Context, least time.Duration, wanted func(Present) bool) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(least, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		f.watches[ctx] = func(now Present) {
			if !wanted(now) {
				cancel(errOutdated)
			}
		}
		f.watches[ctx](f.now)
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.watches, ctx)
	}
}

// awaitTurn waits for the hooks of the previous owner. It reports whether the ownership period still lasts.
func (f *follower) awaitTurn(running context.Context, now Present) bool {
	ctx, done := f.while(running, 0, func(p Present) bool { return p.State == Master && p.Ownership == now.Ownership })
	defer done()
	if f.released != nil {
		defer f.activity.enter(f.activity.waiting, now.OwnedBy)()
		f.order.await(ctx, now, f.released)
	}
	return ctx.Err() == nil
}

// nextState returns the state to run commands for. A subject that starts as BACKUP is reported as
// BACKUP first, as in keepalived, however soon it becomes MASTER.
// It discards the wake-up for that state, which would end the pause before a retry.
func (f *follower) nextState(first bool) Present {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.now
	if first && !f.now.Last {
		next = f.initial
	}
	if sameCommandsDue(next, f.now) {
		select {
		case <-f.wake:
		default:
		}
	}
	return next
}

// follow runs the pending commands until those of the subject's last state have run, or final ends.
// ctx applies to the commands of all earlier states, unless they release a disk. running ends when the daemon begins to stop.
func (f *follower) follow(running, ctx, final context.Context) {
	defer f.commands.Wait()
	defer f.order.setHolds(f, false)
	c := &course{first: true, timer: time.NewTimer(time.Hour)}
	defer c.timer.Stop()
	for f.catchUp(running, ctx, final, c) {
		f.rest(final, c.timer)
	}
}

// A course is what a follower remembers while it rests.
type course struct {
	done   done
	pace   pacing
	before Present // the state of the last run
	first  bool    // no state has had its commands yet
	timer  *time.Timer
}

// catchUp runs the commands that are due, and reports whether more may follow. It is apart from follow so that each
// of a large file's followers rests with a small stack.
func (f *follower) catchUp(running, ctx, final context.Context, at *course) (goesOn bool) {
	d, pace, before, first, timer := at.done, at.pace, at.before, at.first, at.timer
	defer func() { at.done, at.pace, at.before, at.first = d, pace, before, first }()
	for final.Err() == nil {
		now := f.nextState(first)
		if ran := f.inherited.Load(); first && ran != nil && now.State != Unknown { // takeInherited runs just before the first update
			d = ran.done
			f.advance(now, func(p *progress) { maps.Copy(p.failures, ran.failures) })
		}
		if now.Last {
			ctx = final
			f.outwait(ctx, before, now)
		}
		requests, began := f.takeRequests(now), time.Now().Round(0)
		d = d.without(f.takeRepetition(now))
		if f.undone.Swap(false) || len(requests) > 0 {
			d = done{}
		}
		switch {
		case d.repeatedBy(now) && now.Urgent:
			d, pace = d.in(now), pacing{}
		case d.repeatedBy(now) && pace.left(time.Now()) > 0:
			timer.Reset(pace.left(time.Now()))
			return true
		case d.repeatedBy(now):
			d, pace = d.in(now), pace.repeat(time.Now())
		case now.State != Unknown && !d.is(now):
			d, pace = d.in(now), pacing{}
		}
		next := d
		all, newer := true, false
		calls, ended := due(d, now), func() {}
		// A command that keeps failing delays a move only once, but a standby's retry may be the run that copies the data.
		delaysMoves := !pace.failed || now.State == Backup && f.settings().Raft.HookTimeout == 0
		if len(calls) > 0 && delaysMoves {
			in := f.activity.running
			if pace.failed {
				in = f.activity.retrying
			}
			ended = f.activity.enter(in, now.OwnedBy)
		}
		prepared := func() {}
		if len(calls) > 0 && delaysMoves && now.State == Backup {
			prepared = f.activity.prepare(f)
		}
		if now.State == Master {
			if len(calls) == 0 || f.awaitTurn(running, now) {
				f.order.setHolds(f, true)
				f.noteRelease(now)
			} else {
				calls, all = nil, false
			}
		}
		within := ctx
		if len(calls) > 0 {
			f.noteDisks(now)
			if f.outlivesStop(now) {
				within = final
			}
			if !now.Last {
				f.awaitLeftover(running, now.Subject)
			}
		}
		for _, c := range calls {
			if newer = !first && f.present().State != now.State; newer {
				break
			}
			if f.run(within, now, c, ended) {
				next = next.after(now, c)
			} else {
				all = false
			}
		}
		f.advance(now, func(p *progress) { p.finish(now.State, all && !newer) })
		ended()
		prepared()
		if now.State != Master && !newer && final.Err() == nil { // a command that is left running has released nothing yet
			f.noteRelease(now)
			f.order.setHolds(f, false)
		}
		f.answer(requests, now.Subject, began)
		d, before = next, now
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
			return false
		}
		timer.Stop()
		if len(calls) > 0 || !all {
			pace = pace.after(time.Now(), all, now.State == Master && f.routed())
		}
		if !all {
			timer.Reset(pace.pause)
		}
		return true
	}
	return false
}

// rest waits for a new state or the timer.
func (f *follower) rest(final context.Context, timer *time.Timer) {
	select {
	case <-f.wake:
	case <-timer.C:
	case <-final.Done():
	}
}

// outwait waits for the overtaken commands before the last state, because nothing would correct a late promotion afterwards.
// At a stop, stopbudget.RunningHook ends them. If the last state has no command, those of the state before it run again.
func (f *follower) outwait(ctx context.Context, before, last Present) {
	f.mu.Lock()
	promotes := f.claims > 0 || f.undone.Load()
	f.mu.Unlock()
	f.commands.Wait()
	if !promotes || before.State == Master || len(due(done{}, last)) > 0 {
		return
	}
	for _, c := range due(done{}, before) {
		f.execute(ctx, before, c, func() {}, new(atomic.Bool))
	}
}
