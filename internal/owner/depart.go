package owner

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
)

// depart calls Config.Depart, and returns the context for the rest of the handover. Depart may wait for
// the target, and that time must not use up the short deadline of a shutdown.
func (o *Owner) depart(ctx context.Context, to string) (_ context.Context, done func(moved bool)) {
	nodes := o.candidates(o.cfg.Members.State())
	// Such a target takes no address, so the connections can go on when this node returns.
	onlyLeads := func(n policy.Node) bool { return n.ID == to && (n.Witness || isUnfit(n)) }
	if o.cfg.Depart == nil || slices.ContainsFunc(nodes, onlyLeads) {
		return ctx, func(bool) {}
	}
	began := time.Now()
	departed := o.cfg.Depart(to, slices.ContainsFunc(nodes, brokenSelf))
	deadline, bounded := ctx.Deadline()
	if !bounded {
		return ctx, departed
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(time.Since(began)))
	return ctx, func(moved bool) { cancel(); departed(moved) }
}

// brokenSelf reports whether n is this node and has a fault that no operator has asked for.
func brokenSelf(n policy.Node) bool {
	return n.Self && (n.Coverage.Missing > 0 || slices.ContainsFunc(n.Faults, func(f string) bool { return !IsDeparture(f) }))
}

// isUnfit reports whether a node must not own for now.
func isUnfit(n policy.Node) bool { return n.Drained || len(n.Faults) > 0 }

// IsDeparture reports whether an entry of View.Faults only says that the node stops, leaves, or lets another go first.
func IsDeparture(fault string) bool {
	return fault == policy.Stopping || fault == Leaving || fault == justReplugged
}
