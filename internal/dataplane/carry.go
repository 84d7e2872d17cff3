package dataplane

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/vip"
)

// A Carrier is a guard that lets addresses answer from one process to the next: a *guard.Guard, or its double.
type Carrier interface {
	Carry(groups []uint32, until time.Duration) error
	EndCarry()
	Carried() time.Duration
}

// Carrier returns the guard if it can carry addresses, or nil.
func (k *Kernel) Carrier() Carrier {
	if c, ok := k.Guard.(Carrier); ok && k.Guard.Kind().CanCarry() {
		return c
	}
	return nil
}

// Continues reports whether the addresses of the last process still answer, as Config.Carried has asked.
func (k *Kernel) Continues() bool { return k.Carrier() != nil && k.Carrier().Carried() != 0 }

// InheritCarried passes those addresses to the Keeper. Call it after Keep, and before any Holding lists an address.
func (k *Kernel) InheritCarried() {
	for _, l := range k.Leftovers {
		k.carried = append(k.carried, vip.Address{Prefix: l.Prefix, Link: l.Link})
	}
	k.Keeper.Inherit(k.carried)
}

// RemoveCarried removes those of them that no Holding lists, because the cluster's list has changed meanwhile.
func (k *Kernel) RemoveCarried(ctx context.Context, listed map[netip.Addr]bool) error {
	strays := slices.DeleteFunc(slices.Clone(k.carried), func(a vip.Address) bool { return listed[a.Addr()] })
	if len(strays) == 0 {
		return nil
	}
	gate, err := k.NewGate()
	if err != nil {
		return err
	}
	h := k.Keeper.Hold(gate)
	h.Set(vip.Wanted{Addresses: strays})
	if err := errors.Join(h.WaitReleased(ctx), h.Close(ctx)); err != nil {
		return err
	}
	k.FreeGate(gate)
	return nil
}
