package commands

import (
	"context"

	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/server/view"
)

// A Mover is the part of owner.Owner that takes requests.
type Mover interface {
	// Move hands the group over, and returns when that has succeeded or failed.
	Move(context.Context, *owner.Request) error
	// Stay cancels this node's intent to leave the cluster.
	Stay()
}

// Movers returns the Mover of a group, by ID, or nil if the group no longer runs on this node.
type Movers func(group string) Mover

func (of Movers) move(ctx context.Context, t view.Group, r *owner.Request) error {
	m := of(t.ID)
	if m == nil {
		return view.NotHere(t.ID)
	}
	return m.Move(ctx, r)
}
