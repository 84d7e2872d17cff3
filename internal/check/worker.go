package check

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

const (
	// killInterval is the time between two SIGKILLs, as in keepalived.
	killInterval = 10 * time.Second
	// lateness is how late a timeout may fire before the worker assumes that this process or the
	// machine was paused.
	lateness = 50 * time.Millisecond
)

// A command is a script with the global settings that apply to it.
type command struct {
	script *config.Script
	policy script.Policy
}

// A runner starts commands. It is a *script.Executor, except in tests that simulate time.
type runner interface {
	Start(script.Command) script.Process
}

// A worker runs one script at its interval and counts the results. There is one
// for each script name in use; it outlives reloads. All fields belong to the
// goroutine of loop.
type worker struct {
	name    string
	runner  runner
	log     *slog.Logger
	publish func(status) // receives the new state; must not block
	// ran is Config.Ran.
	ran     func(name string, ok bool, took time.Duration)
	excuses *excuses

	cmd     command
	count   counter
	state   status
	updates chan command // holds the newest settings until loop reads them

	tick  *time.Ticker
	limit *time.Timer // the timeout of the run
	kill  *time.Timer // the next SIGKILL

	run       script.Process // nil: none is running
	startedAt time.Time      // of run
	limitAt   time.Time      // when limit shall fire
	passedAt  time.Time      // when the last successful run started
	// ending: the run was sent SIGTERM. ignore: its outcome no longer matters.
	ending bool
	ignore bool
	// missed: a tick found it running. waited: it had more time, because the
	// machine stood still.
	missed     bool
	waited     bool
	due        bool // start a run as soon as none is running
	loggedSkip bool // the skipped runs were logged
	// starved is when runs first failed to start for lack of resources. It is zero if the last run
	// started.
	starved time.Time
}

func newWorker(name string, r runner, log *slog.Logger, publish func(status), cmd command) *worker {
	return &worker{
		name: name, runner: r, log: log, publish: publish, cmd: cmd,
		count:   newCounter(cmd.script.Rise, cmd.script.Fall),
		updates: make(chan command, 1),
	}
}

// update gives the worker new settings; it keeps its state. There must be only
// one caller at a time.
func (w *worker) update(cmd command) {
	select {
	case <-w.updates:
	default:
	}
	w.updates <- cmd
}

func (w *worker) interval() time.Duration {
	if d := w.cmd.script.Interval; d > 0 {
		return d
	}
	return time.Second
}

func (w *worker) timeout() time.Duration {
	if d := w.cmd.script.Timeout; d > 0 {
		return d
	}
	return w.interval()
}

// loop runs the script until ctx ends.
func (w *worker) loop(ctx context.Context) {
	w.tick = time.NewTicker(w.interval())
	w.limit, w.kill = time.NewTimer(time.Hour), time.NewTimer(time.Hour)
	w.limit.Stop()
	w.kill.Stop()
	defer w.tick.Stop()
	defer w.limit.Stop()
	defer w.kill.Stop()
	w.due = true
	for ctx.Err() == nil {
		if w.due && w.run == nil {
			select {
			case <-w.tick.C: // this run also serves a tick that is due now
			default:
			}
			w.start()
		}
		var done <-chan script.Outcome
		if w.run != nil {
			done = w.run.Done()
			// After a pause several channels are ready. Read the outcome first: a script that ended
			// in time has not timed out.
			select {
			case out := <-done:
				w.ended(out)
				continue
			default:
			}
		}
		select {
		case <-ctx.Done():
		case out := <-done:
			w.ended(out)
		case <-w.tick.C:
			w.ticked()
		case <-w.limit.C:
			select {
			case out := <-done:
				w.ended(out)
			default:
				w.overran()
			}
		case <-w.kill.C:
			w.run.Signal(syscall.SIGKILL)
			w.kill.Reset(killInterval)
		case cmd := <-w.updates:
			w.reload(cmd)
		}
	}
	w.stop()
}

func (w *worker) start() {
	w.due, w.missed, w.waited, w.ending, w.ignore = false, false, false, false, false
	w.startedAt = time.Now()
	w.run = w.runner.Start(script.Command{Argv: w.cmd.script.Argv, User: w.cmd.script.User, Group: w.cmd.script.Group, Policy: w.cmd.policy})
	w.setLimit(w.timeout())
}

func (w *worker) setLimit(d time.Duration) {
	w.limitAt = time.Now().Add(d)
	w.limit.Reset(d)
}

// ended handles the outcome of a run.
func (w *worker) ended(out script.Outcome) {
	w.run = nil
	w.limit.Stop()
	w.kill.Stop()
	if !w.missed {
		w.loggedSkip = false
	}
	if !w.ignore {
		w.result(out)
	}
}

// ticked starts the next run, or records that the previous run is still in progress.
func (w *worker) ticked() {
	switch {
	case w.run == nil || w.ending:
		w.due = true
	default:
		w.missed = true
		if !w.loggedSkip && !w.state.known {
			w.log.Warn(fmt.Sprintf("VRRP_Script(%s) has no result yet: this node cannot become the owner until it has one", w.name), "script", w.name)
		}
		if !w.loggedSkip && time.Now().Before(w.limitAt) {
			w.loggedSkip = true
			w.log.Info(fmt.Sprintf("VRRP_Script(%s) is still running: skipping a run", w.name),
				"script", w.name, "interval", w.interval())
		}
	}
}

// overran counts a failure for a run that timed out, and terminates the run. It is called again
// after each interval in which the run cannot be killed.
func (w *worker) overran() {
	if late := time.Since(w.limitAt); late > lateness && !w.waited && !w.ending {
		// The script could not run while the machine was paused, so extend its timeout, once.
		w.waited = true
		w.setLimit(min(late, w.timeout()))
		return
	}
	out := script.TimedOut(w.timeout())
	out.Output = w.run.Output()
	w.ignore = true
	if w.missed {
		w.due = true
	}
	w.terminate()
	w.setLimit(w.interval())
	w.result(out)
}

// terminate asks the run to end.
func (w *worker) terminate() {
	if !w.ending {
		w.ending = true
		w.run.Signal(syscall.SIGTERM)
		w.kill.Reset(script.KillGrace)
	}
}

// reload applies new settings. A run in progress is terminated and ignored, but counts as a failure
// if it cannot be killed within the timeout.
func (w *worker) reload(cmd command) {
	w.cmd = cmd
	w.count.setLimits(cmd.script.Rise, cmd.script.Fall)
	w.tick.Reset(w.interval())
	w.due, w.loggedSkip = true, false
	if w.state.known {
		w.publish(w.state) // it may have been dropped by a reload in between
	}
	if w.run != nil {
		w.ignore = true
		w.terminate()
		w.setLimit(w.timeout())
	}
}

// stop terminates the run in progress and waits a limited time for it.
func (w *worker) stop() {
	if w.run == nil {
		return
	}
	w.terminate()
	for wait := script.KillGrace; ; wait = script.KillTimeout {
		w.kill.Reset(wait)
		select {
		case <-w.run.Done():
			return
		case <-w.kill.C:
			if wait == script.KillTimeout {
				w.log.Warn(fmt.Sprintf("VRRP_Script(%s) cannot be killed", w.name), "script", w.name)
				return
			}
			w.run.Signal(syscall.SIGKILL)
		}
	}
}

// result counts the result of a run and publishes the new state.
func (w *worker) result(out script.Outcome) {
	if out.Starved {
		w.keep(out)
		return
	}
	if w.ran != nil {
		w.ran(w.name, out.OK, time.Since(w.startedAt))
	}
	if !w.starved.IsZero() {
		w.log.Info(fmt.Sprintf("VRRP_Script(%s) can be run again", w.name), "script", w.name)
		w.starved = time.Time{}
		if w.state.stale != "" {
			w.state.stale = ""
			w.publish(w.state)
		}
	}
	if beginsToFail := w.count.ok && !out.OK; beginsToFail && w.excuses.covers(w.cmd.script, w.startedAt) {
		return
	}
	if out.OK {
		w.passedAt = w.startedAt.Round(0)
	}
	changed := w.count.add(out.OK)
	if out.OK != w.count.ok {
		return // more consecutive results are needed to change the state
	}
	if !changed && out.Text == w.state.detail {
		return // only the output may differ, which is not worth a report
	}
	if changed {
		w.state.since, w.state.passed = time.Now().Round(0), time.Time{}
		msg := fmt.Sprintf("VRRP_Script(%s) %s", w.name, out.Text)
		if out.OK {
			w.log.Info(msg, "script", w.name)
		} else {
			w.state.passed = w.passedAt
			w.log.Warn(msg, "script", w.name, "output", out.Output)
		}
	}
	w.state.known, w.state.ok = true, w.count.ok
	w.state.detail, w.state.output = out.Text, out.Output
	w.publish(w.state)
}

// keep retains the last result when the script could not run for lack of descriptors, memory or
// processes. Such a failure says nothing about the service and may affect all nodes at once. The
// result is logged and marked stale.
func (w *worker) keep(out script.Outcome) {
	if w.starved.IsZero() {
		w.starved = time.Now().Round(0)
		w.log.Warn(fmt.Sprintf("VRRP_Script(%s) %s; keeping its last result", w.name, out.Text), "script", w.name)
	}
	if w.state.known && w.state.stale != out.Text {
		w.state.stale = out.Text
		w.publish(w.state)
	}
}

// A counter derives a script's state from its results, using the numbers of consecutive results
// that rise and fall require.
//
// It starts one success short of OK, so the first result decides the state
// whatever rise and fall are, as in keepalived.
type counter struct {
	rise, fall int
	known      bool // a result has been counted
	ok         bool
	// against is the number of consecutive results that contradict ok.
	against int
}

func newCounter(rise, fall int) counter {
	c := counter{}
	c.setLimits(rise, fall)
	c.against = c.rise - 1
	return c
}

// setLimits changes rise and fall and keeps the state.
func (c *counter) setLimits(rise, fall int) {
	c.rise, c.fall = max(rise, 1), max(fall, 1)
	if c.known {
		c.against = min(c.against, c.limit()-1)
	} else {
		c.against = c.rise - 1
	}
}

// limit returns the number of contradicting results that changes the state.
func (c *counter) limit() int {
	if c.ok {
		return c.fall
	}
	return c.rise
}

// add counts a result and says whether it made the state known or changed it.
func (c *counter) add(success bool) (changed bool) {
	changed = !c.known
	c.known = true
	if success == c.ok {
		c.against = 0
		return changed
	}
	c.against++
	if c.against < c.limit() {
		return changed
	}
	c.ok, c.against = success, 0
	return true
}
