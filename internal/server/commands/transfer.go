package commands

import (
	"cmp"
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
)

// Transfers moves a group on request, and keeps or ends the pin that such a move leaves.
type Transfers struct {
	Node    view.Node
	View    *view.View
	Forward *forward.Forwarder
	Movers  Movers
	Owners  *status.Owners
	Cloud   *Cloud
	Traffic *Traffic
}

// AskToTransfer serves "raftvip transfer". It asks the leader of the group, and waits for the new owner.
func (tr *Transfers) AskToTransfer(ctx context.Context, in api.TransferRequest) (api.TransferResult, error) {
	t, err := tr.View.GroupByName(in.Group)
	if err != nil {
		return api.TransferResult{}, err
	}
	if in.Reason != "" { // the reason is passed to hooks, which run as root
		if err := api.Require(ctx, api.RoleAdmin); err != nil {
			return api.TransferResult{}, err
		}
	}
	in.Group = t.RequestID()
	api.Progress(ctx, "asking the owner to hand over to %s", cmp.Or(in.Node, "the best other node"))
	resetWarnings := tr.Traffic.watchResets(ctx, tr.View.LeaderName(t))
	diskWarnings := tr.watchDisks(t)
	moved, err := forward.ToLeaderOf(ctx, tr.Forward, t, api.PathTransfer, in, tr.Transfer)
	if err != nil {
		return moved, err
	}
	api.Progress(ctx, "waiting until %s owns the addresses", moved.To)
	if err = tr.ownsSoon(ctx, t, moved.To); err == nil {
		moved.Unconfirmed, moved.Warnings = !tr.Cloud.AwaitProvider(ctx), append(diskWarnings(ctx, moved), resetWarnings()...)
	}
	return moved, err
}

// Transfer hands a group that this node leads to another node.
func (tr *Transfers) Transfer(ctx context.Context, in api.TransferRequest) (api.TransferResult, error) {
	started := time.Now()
	r := &owner.Request{Reason: cmp.Or(in.Reason, cause.Transfer.Text()+" raftvip transfer"), Manual: !in.Preemptible}
	if len(in.Reason) > maxHistoryText {
		return api.TransferResult{}, state.Refuse(state.CodeBadRequest, "", "reason: must be at most %d bytes", maxHistoryText)
	}
	s := tr.Node.State()
	if in.Node != "" {
		n, ok := s.NodeByName(in.Node)
		if !ok {
			return api.TransferResult{}, view.NoNode(s, in.Node)
		}
		r.To = n.ID
	}
	t, err := tr.View.GroupByID(in.Group)
	if err != nil {
		return api.TransferResult{}, err
	}
	if in.DrainConnections != nil {
		if _, err := tr.Traffic.SetDrainLimit(ctx, drainLimit{t.Name, in.DrainConnections}); err != nil {
			return api.TransferResult{}, err
		}
		defer tr.Traffic.Connections.Override(t.ID, nil)
	}
	if err := tr.Movers.move(ctx, t, r); err != nil {
		return api.TransferResult{}, err
	}
	return api.TransferResult{From: tr.Node.Self().Name, To: s.Nodes[r.Moved].Name, Took: time.Since(started).Seconds()}, nil
}

// ownsWithin limits how long a command waits for a change of owner to take effect.
const ownsWithin = 5 * time.Second

// ownsSoon waits until the target of a hand-over is the owner. Otherwise its error names the actual
// owner.
func (tr *Transfers) ownsSoon(ctx context.Context, t view.Group, name string) error {
	for end := time.Now().Add(ownsWithin); ; {
		seen := tr.Owners.Find(ctx, t)
		switch {
		case seen.Owner == name || view.CountAddresses(t.State().Instances) == 0:
			return nil
		case ctx.Err() != nil || time.Now().After(end):
			owner := cmp.Or(seen.Owner, "nobody")
			return state.Refuse(state.CodeTransfer, `see "raftvip status"`, "handed over to %s, but %s owns: %s", name, owner, seen.Why)
		}
		select {
		case <-tr.Node.Changed():
		case <-time.After(view.SettlePoll):
		}
	}
}
