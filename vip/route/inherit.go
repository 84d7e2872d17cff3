package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// An Exchanger is a Kernel that passes routes and rules between keepalived and raftvip without a gap.
type Exchanger interface {
	// Adopt replaces keepalived's copy of a route or rule by one that Add could have added.
	Adopt(Item) error
	// Abandon is the reverse.
	Abandon(Item) error
}

func (i Item) isRouteOrRule() bool { return i.Route != nil || i.Rule != nil }

// inherit makes a predecessor's routes and rules the Keeper's own, so that it removes them when they are not wanted.
func (k *Reconciler) inherit() {
	kernel, exchanges := k.Kernel.(Exchanger)
	if !exchanges || k.Inherited == nil {
		return
	}
	for _, i := range k.Inherited() {
		if err := kernel.Adopt(i); err != nil {
			k.note(i, err)
			continue
		}
		k.put = append(k.put, i)
	}
}

// Bequeath leaves the routes and rules to keepalived. The Keeper changes nothing afterwards. Run must be running.
func (k *Reconciler) Bequeath(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case k.bequests <- result:
		return <-result
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// bequeath answers Bequeath, and its repetitions until ctx ends.
func (k *Reconciler) bequeath(ctx context.Context, result chan<- error) {
	k.reconcile(slices.DeleteFunc(slices.Clone(k.put), func(i Item) bool { return i.Transient }))
	var errs []error
	if kernel, exchanges := k.Kernel.(Exchanger); exchanges {
		for _, i := range k.put {
			if !i.isRouteOrRule() {
				continue
			}
			if err := kernel.Abandon(i); err != nil {
				errs = append(errs, fmt.Errorf("leave %s to keepalived: %w", i, err))
			}
		}
	}
	k.put = slices.DeleteFunc(k.put, Item.isRouteOrRule)
	for {
		result <- errors.Join(errs...)
		select {
		case result = <-k.bequests:
		case <-ctx.Done():
			return
		}
	}
}
