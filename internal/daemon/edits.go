package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/wait"
)

// editAgain is the pause before an edit that had to wait is tried again.
const editAgain = time.Second

// proposeEdits reloads an edit that was read at the start, or whose reload found no leader, until ctx ends.
func (d *Daemon) proposeEdits(ctx context.Context) {
	edited := make(wait.Token, 1)
	d.file.Changed.Subscribe(edited)
	for ctx.Err() == nil {
		var elected <-chan struct{}
		if d.file.HasDue() {
			elected = d.node.Changed()
			if d.node.LeaderAddress() != "" {
				d.proposeEdit(ctx)
				_ = wait.Sleep(ctx, editAgain) // the loop checks ctx
				continue
			}
		}
		select {
		case <-edited:
		case <-elected:
		case <-ctx.Done():
		}
	}
}

func (d *Daemon) proposeEdit(ctx context.Context) {
	d.reloading.Lock()
	defer d.reloading.Unlock()
	if !d.file.HasDue() { // an operator has reloaded meanwhile
		return
	}
	plan, err := d.planHere(ctx, api.ReloadRequest{})
	if !d.file.IsDue(plan.Reading) {
		d.file.Abandon("it was changed again before the cluster could accept it")
		return
	}
	if err == nil {
		err = d.seekConsent(ctx, plan)
	}
	if err == nil {
		err = d.apply(ctx, plan)
	}
	switch {
	case err == nil:
		d.reloaded(plan)
	case mayPassLater(err):
		d.file.Delay(plan.Reading, err)
	default:
		d.file.Abandon(err.Error())
		d.log.Error("reload changed nothing", "file", plan.Path, "error", err)
	}
}

// seekConsent returns why the cluster cannot take all of a plan now. If only removals must wait, an owner
// proposes the rest.
func (d *Daemon) seekConsent(ctx context.Context, p *reloadPlan) error {
	if p.doubt != "" {
		return errors.New(p.doubt)
	}
	request, err := d.file.Request(d.node.LastKnownState(), p.Config, false)
	if request == nil || err != nil {
		return err
	}
	rest, pending := d.server.Addresses.PendingUnattended(ctx, *request)
	if rest != nil {
		changes, err := d.file.ProposePart(ctx, d.server.Addresses, p.Reading, *rest)
		if err != nil {
			return err
		}
		p.changes, p.Pending = changes, pending
		d.reloaded(p)
	}
	if pending != nil {
		return pending
	}
	return nil
}

// mayPassLater reports whether a proposal has failed for the state of the cluster, and not for its content.
func mayPassLater(err error) bool {
	passing := []string{state.CodeNoLeader, state.CodeNotLeader, state.CodeNotReady, state.CodeUncertain, state.CodeMoved}
	refusal, refused := errors.AsType[*state.Refusal](err)
	return !refused || slices.Contains(passing, refusal.Code)
}

// deferred tells the operator that a refused reload will be repeated. The daemon never uses force.
func deferred(err error, forced bool) error {
	refusal, refused := errors.AsType[*state.Refusal](err)
	if !refused {
		return err
	}
	next := "this node applies the file as soon as the cluster accepts changes"
	if forced {
		next = "this node tries again without --force, so repeat the command when the cluster accepts changes"
	}
	return state.Refuse(refusal.Code, refusal.Hint, "%s; %s", refusal.Message, next)
}
