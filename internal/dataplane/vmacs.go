package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/internal/wait"
)

// VMACs manages the interfaces with virtual MAC addresses. Every node keeps them ready, down and
// guarded, because attaching the guard is too slow for a takeover. The address reconciler brings an
// interface up while this node is the owner.
type VMACs struct {
	log   *slog.Logger
	guard interface {
		SetVMAC(ifindex int, group uint32) error
	} // nil if the guard does not filter frames
	wake chan struct{} // cap 1
	// yield makes the next pass remove the interfaces that no gate wants, without a delay.
	yield atomic.Bool

	mu     sync.Mutex
	wanted map[uint32]map[placement.VirtualMAC][]string // by gate
	made   map[placement.VirtualMAC]placement.Made      // replaced, never changed

	// Only Run uses the fields below, and close after Run returns.
	there map[placement.VirtualMAC]*standby
}

type standby struct {
	*vmac.Interface
	gate           uint32
	unclaimedSince time.Time // since when zero or several gates have requested it
}

// obsolete reports whether an interface must be removed because it is not requested by exactly one
// gate. An instance that changes its ownership group is briefly in both groups or in neither.
func (s *standby) obsolete(wanted bool, now time.Time) bool {
	switch {
	case wanted:
		s.unclaimedSince = time.Time{}
	case s.unclaimedSince.IsZero():
		s.unclaimedSince = now
	}
	return !wanted && now.Sub(s.unclaimedSince) >= vmacsPeriod
}

// vmacsPeriod is how often the interfaces are checked. Other software may remove them, and the
// kernel removes them with their parent.
const vmacsPeriod = time.Second

func newVMACs(log *slog.Logger) *VMACs {
	return &VMACs{
		log: log, wake: make(chan struct{}, 1),
		wanted: make(map[uint32]map[placement.VirtualMAC][]string), there: make(map[placement.VirtualMAC]*standby),
	}
}

// Follow implements placement.VirtualMACs.
func (v *VMACs) Follow(gate uint32, want map[placement.VirtualMAC][]string, yield bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if yield {
		v.yield.Store(true)
		wait.Notify(v.wake)
	}
	if len(want) == 0 && len(v.wanted[gate]) == 0 || maps.EqualFunc(v.wanted[gate], want, slices.Equal[[]string]) {
		return
	}
	v.wanted[gate] = want
	wait.Notify(v.wake)
}

// Made implements placement.VirtualMACs.
func (v *VMACs) Made() map[placement.VirtualMAC]placement.Made {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.made
}

// Run creates and removes interfaces until ctx ends, and calls changed when the set changes. It
// leaves the remaining interfaces in place, because they may still carry addresses.
func (v *VMACs) Run(ctx context.Context, changed func()) {
	ticks := wait.NewTicker(vmacsPeriod)
	defer ticks.Stop()
	for {
		if v.reconcile() {
			changed()
		}
		select {
		case <-ctx.Done():
			return
		case <-v.wake:
		case <-ticks.C:
		}
	}
}

// A vmacRequest is the combined request of all gates for one interface.
type vmacRequest struct {
	names []string
	gate  uint32
	err   error // more than one gate wants it
}

func (v *VMACs) requests() map[placement.VirtualMAC]vmacRequest {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := make(map[placement.VirtualMAC]vmacRequest)
	for _, gate := range slices.Sorted(maps.Keys(v.wanted)) {
		for key, names := range v.wanted[gate] {
			w, taken := all[key]
			if !taken {
				w = vmacRequest{names: names, gate: gate}
			} else {
				w.err = fmt.Errorf("virtual MAC address %s on %s is wanted by instances with different owners: give them different values of virtual_router_id", key.Address, key.Base)
			}
			all[key] = w
		}
	}
	return all
}

// reconcile creates and removes interfaces to match the requests, and reports whether anything
// changed.
func (v *VMACs) reconcile() (changed bool) {
	yield, wishes, now := v.yield.Swap(false), v.requests(), time.Now()
	for key, at := range v.there {
		w, wanted := wishes[key]
		base, err := netlink.LinkByName(key.Base)
		renamed := wanted && !slices.Contains(w.names, at.Name()) // in the file
		if err != nil || renamed || yield && !wanted || !at.Present(base) || at.obsolete(wanted && w.err == nil, now) {
			v.remove(key)
		} else if w.err != nil {
			w.err, w.gate = nil, at.gate
			wishes[key] = w
		}
	}
	made := make(map[placement.VirtualMAC]placement.Made)
	for key, w := range wishes {
		name, err := v.prepare(key, w)
		if err != nil {
			made[key] = placement.Made{Err: err.Error()}
			continue
		}
		made[key] = placement.Made{Name: name}
	}
	for key, at := range v.there {
		made[key] = placement.Made{Name: at.Name()} // including interfaces that no gate requests now
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if maps.Equal(v.made, made) {
		return false
	}
	v.made = made
	return true
}

// prepare creates an interface under its gate and returns its name, or "" if the parent interface
// is missing.
func (v *VMACs) prepare(key placement.VirtualMAC, w vmacRequest) (string, error) {
	if w.err != nil {
		return "", w.err
	}
	at := v.there[key]
	if at != nil && at.gate == w.gate {
		return at.Name(), nil
	}
	if at == nil {
		address, err := net.ParseMAC(key.Address)
		if err != nil {
			return "", err
		}
		base, err := netlink.LinkByName(key.Base)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			return "", nil // it may yet come
		}
		if err != nil {
			return "", fmt.Errorf("virtual MAC address %s on %s: %w", key.Address, key.Base, err)
		}
		made, err := vmac.Open(base, vmac.Spec{Names: w.names, Address: address, Use: "virtual MAC address", Down: true}, v.log)
		if err != nil {
			return "", err
		}
		at = &standby{Interface: made}
	}
	// From here on no frame leaves the interface without a lease, even if other software brings it
	// up.
	if v.guard != nil {
		if err := v.guard.SetVMAC(at.Index(), w.gate); err != nil {
			delete(v.there, key)
			return "", errors.Join(err, at.Close())
		}
	}
	at.gate = w.gate
	v.there[key] = at
	return at.Name(), nil
}

// close removes all interfaces, when Run has returned.
func (v *VMACs) close() {
	for key := range v.there {
		v.remove(key)
	}
}

func (v *VMACs) remove(key placement.VirtualMAC) {
	if err := v.there[key].Close(); err != nil {
		v.log.Error("cannot remove an interface with a virtual MAC address", "error", err)
	}
	delete(v.there, key)
}
