package hook

import (
	"cmp"
	"context"
	"time"

	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file has the commands that outlive their daemon: those that a stop leaves running, and keepalived's.

const leftoverPoll = 100 * time.Millisecond

// awaitLastCommands waits for the followers of a stopping daemon. It kills no command, because a release that is cut
// short keeps the resource here. A successor can wait for a disk only while this daemon answers, so a disk prolongs the wait.
func (h *Hooks) awaitLastCommands(stopBegan time.Time, leave context.CancelCauseFunc) {
	ended := make(chan struct{})
	go func() { defer close(ended); h.running.Wait() }()
	var shutdownScript time.Duration
	if o := h.File().Shutdown; o.Hook != nil {
		shutdownScript = o.Timeout
	}
	limit := stopBegan.Add(stopbudget.DiskHooks(shutdownScript))
	for pause, told := stopbudget.Hooks, false; ; pause, told = leftoverPoll, true {
		select {
		case <-ended:
			return
		case <-time.After(pause):
		}
		disks := h.unmounting(func(Present) bool { return true })
		if len(disks) == 0 || !time.Now().Before(limit) {
			leave(script.ErrLeave)
			<-ended
			return
		}
		if !told {
			h.Log.Info("the stop waits until the hooks have released a disk", "mounts", disks, "limit", time.Until(limit).Round(time.Second))
		}
	}
}

// A leftover is a command that a stop has left running.
type leftover struct {
	script.Leftover
	Hook  string    `json:"hook"`
	Began time.Time `json:"began"`
}

// awaitLeftover waits for such a command of the last daemon, as long as for any command of an earlier state.
func (f *follower) awaitLeftover(ctx context.Context, s Subject) {
	left, found := f.record.leftover(s)
	if !found {
		return
	}
	timeout := f.settings().Raft.HookTimeout
	limit := time.Now().Add(cmp.Or(timeout, outdatedAfter) - max(time.Since(left.Began), 0))
	if left.Runs() {
		f.log.Info("hooks wait for one that the last stop has left running", "name", s.Name, "pid", left.PID)
	}
	for left.Runs() && time.Now().Before(limit) {
		if wait.Sleep(ctx, leftoverPoll) != nil {
			return
		}
	}
	if timeout > 0 {
		if err := left.Kill(); err != nil {
			f.log.Warn("cannot end a hook that the last stop has left running", "name", s.Name, "pid", left.PID, "error", err)
		}
	}
	f.record.leave(s, nil)
}

// A secondRun is a Runner that starts a command only when nothing is left of its first run, which was keepalived's.
type secondRun struct {
	Runner
	lingers func() bool
	// wanted ends when the command is no longer due. skipped is called then.
	wanted  context.Context
	skipped func()
}

// Run counts the wait towards the command's timeout.
func (r secondRun) Run(ctx context.Context, c script.Command) script.Result {
	for began := time.Now(); r.lingers(); {
		if c.Timeout > 0 && time.Since(began) >= c.Timeout {
			return script.Result{Text: script.TimedOut(c.Timeout).Text, Output: "the processes of keepalived's run have not ended"}
		}
		if wait.Sleep(r.wanted, leftoverPoll) != nil {
			r.skipped()
			return script.Result{Text: "was skipped, because keepalived's run had not ended"}
		}
	}
	return r.Runner.Run(ctx, c)
}
