package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

const stopPoll = 10 * time.Millisecond

// awaitStop returns when the shutdown is to begin. An owner first serves on for a moment, because all
// daemons may be restarting at once. A hand-over would then end its connections and promote a standby for nothing.
func (d *Daemon) awaitStop(running context.Context, asked <-chan struct{}) {
	defer d.stopping.Store(true)
	d.resume(running)
	select {
	case <-running.Done():
		return
	case <-asked:
	}
	d.beforeStop(running)
	if d.connections == nil {
		return
	}
	ctx, cancel := context.WithTimeout(running, stopbudget.Together)
	defer cancel()
	costly := slices.DeleteFunc(slices.Clone(d.runners.All()), func(r *grouprunner.Runner) bool { return !d.moveCosts(r) })
	// While the machine shuts down, a service that is not tracked may have stopped already.
	if len(costly) == 0 || d.env.ShuttingDown != nil && d.env.ShuttingDown(ctx) {
		return
	}
	for _, r := range d.runners.All() {
		r.Owner.TakeNothing()
	}
	wouldMove := func(r *grouprunner.Runner) bool { return r.Owner.View().Successor.Exists }
	for slices.ContainsFunc(costly, wouldMove) && wait.Sleep(ctx, stopPoll) == nil {
	}
}

// reportStop makes sure, when ctx ends, that an owner in awaitStop learns of this node's stop.
func (d *Daemon) reportStop(ctx context.Context) {
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopbudget.LastReport)
	defer cancel()
	d.node.FlushHealth(ctx)
}

// moveCosts reports whether a hand-over of a group would run a hook on the successor, or end connections.
func (d *Daemon) moveCosts(r *grouprunner.Runner) bool {
	next := r.Owner.View().Successor
	return next.Exists && (next.HasMasterHook || d.connections.InUse(r.ID))
}
