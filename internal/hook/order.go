package hook

import (
	"context"
	"sync"

	"github.com/raftvip/raftvip/internal/config"
)

// In a hand-over, the successor's commands for MASTER start when the predecessor's commands have
// ended. This file has both sides of that order.

// An order is this node's part in the hand-overs of all groups.
type order struct {
	mu sync.Mutex
	// holders are the followers that have been MASTER, and have not yet run the commands of a later state.
	holders  map[*follower]bool
	turns    map[string]*turn // by the group's name
	stopping bool
}

// A turn lets the followers of one group share one wait.
type turn struct {
	asking chan struct{} // cap 1; its holder may use term
	term   uint64        // the last one whose wait has ended
}

func newOrder() *order {
	return &order{holders: make(map[*follower]bool), turns: make(map[string]*turn)}
}

func (o *order) setHolds(f *follower, holds bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if holds {
		o.holders[f] = true
	} else {
		delete(o.holders, f)
	}
}

func (o *order) stop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopping = true
}

// await calls released once for each ownership period of a group. It returns early if ctx ends.
func (o *order) await(ctx context.Context, now Present, released AwaitRelease) {
	o.mu.Lock()
	t := o.turns[now.OwnedBy]
	if t == nil {
		t = &turn{asking: make(chan struct{}, 1)}
		o.turns[now.OwnedBy] = t
	}
	o.mu.Unlock()
	select {
	case t.asking <- struct{}{}:
		defer func() { <-t.asking }()
	case <-ctx.Done():
		return
	}
	if t.term != now.Ownership.Term {
		if released(ctx, now.OwnedBy, now.Ownership.Term); ctx.Err() == nil {
			t.term = now.Ownership.Term
		}
	}
}

// AwaitRelease returns when the previous owner of a group has released what this node's commands for MASTER may take.
// term is that of this node's takeover.
type AwaitRelease func(ctx context.Context, group string, term uint64)

// Releasing reports whether this node has yet to finish the commands with which it gives up a group, by
// name. It is also true before the hooks have noticed the hand-over.
func (h *Hooks) Releasing(group string) bool {
	o := h.order
	o.mu.Lock()
	defer o.mu.Unlock()
	for f := range o.holders {
		if now := f.present(); now.OwnedBy == group && mayRelease(now.Hooks, now.State, o.stopping) {
			return true
		}
	}
	return false
}

// mayRelease reports whether a former master has a command for the state that it is in or about to enter.
func mayRelease(h config.Hooks, s State, stopping bool) bool {
	switch {
	case h.Any != nil:
		return true
	case stopping && s == Master:
		return h.Stop != nil
	}
	return h.Backup != nil || h.Fault != nil || stopping && h.Stop != nil
}
