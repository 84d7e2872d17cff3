package script

import (
	"context"
	"syscall"
	"time"
)

const (
	// KillGrace is the time between SIGTERM and SIGKILL, as in keepalived.
	KillGrace = 2 * time.Second
	// KillTimeout is how long a caller waits for a process after SIGKILL.
	KillTimeout = time.Second
)

// A Result says how a command ended.
type Result struct {
	// Exited means that the command exited with Status. Otherwise it did not start, or was killed.
	Exited bool
	Status int
	Text   string // such as "succeeded" or "timed out after 10s"
	Output string // the end of what the command wrote
}

// Run runs a command and waits for it. After the command's timeout, or when ctx ends, its process
// group gets SIGTERM and then SIGKILL. A process that survives SIGKILL is left behind.
func (r *Executor) Run(ctx context.Context, c Command) Result {
	c.keepOutput = true
	return await(ctx, r.Start(c), c.Timeout)
}

func await(ctx context.Context, p Process, timeout time.Duration) Result {
	var limit <-chan time.Time
	if timeout > 0 {
		limit = time.After(timeout)
	}
	text := ""
	select {
	case out := <-p.Done():
		return Result{Exited: out.OK || out.Status != 0, Status: out.Status, Text: out.Text, Output: out.Output}
	case <-limit:
		text = TimedOut(timeout).Text
	case <-ctx.Done():
		text = "was ended: " + context.Cause(ctx).Error()
	}
	p.Signal(syscall.SIGTERM)
	for _, grace := range []time.Duration{KillGrace, KillTimeout} {
		select {
		case out := <-p.Done():
			return Result{Text: text, Output: out.Output}
		case <-time.After(grace):
			p.Signal(syscall.SIGKILL)
		}
	}
	return Result{Text: text + ", and cannot be killed", Output: p.Output()}
}
