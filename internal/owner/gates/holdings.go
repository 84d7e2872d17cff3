package gates

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/vip"
)

// A Holding is the address set under one gate. *vip.Holding implements it.
type Holding interface {
	Set(vip.Wanted)
	WaitReleased(context.Context) error
	Release(context.Context) error
	Status() vip.Status
	HasUp(matches func(netip.Addr) bool) bool
	Changed() <-chan struct{}
	Announce(reason string)
	Counter(repeat int, delay time.Duration)
	Retain([]netip.Addr)
	Close(context.Context) error
}

// Holdings combines the address sets of an ownership group: one for the addresses that depend on
// Raft alone, and one for each slot.
type Holdings struct {
	Gates *Gates
	main  Holding
	// refresh gives the current lease to a gate that has just been opened.
	refresh func()

	mu      sync.Mutex
	of      map[netip.Addr]*Slot // each address's slot; nil for the group's main set
	ungated ungated
	// lists has the addresses of divided by their slots, or is nil.
	lists   map[*Slot][]vip.Address
	divided []vip.Address
}

// NewHoldings returns the Holdings of a group. main holds the addresses that depend on Raft alone,
// and signals the changes of all sets. refresh gives the current lease to a gate that has just been
// opened.
func NewHoldings(gates *Gates, main Holding, refresh func()) *Holdings {
	return &Holdings{main: main, Gates: gates, refresh: refresh}
}

// Assign records which addresses belong to slots. The next Set moves them. The owner calls it in each iteration, so it allocates only for a change.
func (hs *Holdings) Assign(of iter.Seq2[netip.Addr, *Slot]) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	same, count := true, 0
	for addr, s := range of {
		same, count = same && hs.of[addr] == s, count+1
	}
	if !same || count != len(hs.of) {
		hs.of, hs.lists = maps.Collect(of), nil
	}
}

// divide returns the addresses of each slot. The owner asks in each iteration, so the result is kept, and must not be changed.
func (hs *Holdings) divide(addrs []vip.Address) map[*Slot][]vip.Address {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.lists == nil || !slices.Equal(hs.divided, addrs) {
		hs.lists, hs.divided = make(map[*Slot][]vip.Address), slices.Clone(addrs)
		for _, a := range addrs {
			s := hs.of[a.Prefix.Addr()]
			hs.lists[s] = append(hs.lists[s], a)
		}
	}
	return hs.lists
}

func (hs *Holdings) owners() map[netip.Addr]*Slot {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.of
}

// all returns all Holdings, that of the group first.
func (hs *Holdings) all() []Holding {
	out := []Holding{hs.main}
	for _, s := range hs.Gates.Slots() {
		out = append(out, s.Holding)
	}
	return out
}

// Set distributes the wanted addresses over the sets. A slot is owned only if VRRP also permits it,
// and only while the group's gate is open.
func (hs *Holdings) Set(w vip.Wanted) {
	w.Addresses = hs.setAside(w.Addresses)
	slots := hs.Gates.Slots()
	if len(slots) == 0 {
		hs.main.Set(w)
		return
	}
	lists := hs.divide(w.Addresses)
	part := func(s *Slot, own bool) vip.Wanted {
		part := w
		part.Own, part.Addresses = own, lists[s]
		return part
	}
	wants := append(make([]vip.Wanted, 0, 1+len(slots)), part(nil, w.Own))
	fresh := false
	_, leased := hs.Gates.Term()
	for _, s := range slots {
		opened := false
		if w.Own && leased {
			var first bool
			opened, first = s.Open(w.Term)
			fresh = fresh || first
		}
		if !opened {
			s.Gate.Shut()
		}
		wants = append(wants, part(s, opened))
	}
	all := []Holding{hs.main}
	for _, s := range slots {
		all = append(all, s.Holding)
	}
	if fresh { // a new gate needs its lease before an address moves under it
		hs.refresh()
	}
	SetAll(all, wants)
}

// SetAll updates all sets atomically, so that an address that moves between sets stays up.
func SetAll(all []Holding, wants []vip.Wanted) {
	wanted := make([]vip.Want, 0, len(all))
	for i, h := range all {
		if h, ok := h.(*vip.Holding); ok {
			wanted = append(wanted, vip.Want{Holding: h, Wanted: wants[i]})
			continue
		}
		h.Set(wants[i])
	}
	vip.SetAll(wanted...)
}

// WaitReleased waits for all Holdings.
func (hs *Holdings) WaitReleased(ctx context.Context) error {
	var errs []error
	for _, h := range hs.all() {
		errs = append(errs, h.WaitReleased(ctx))
	}
	return errors.Join(errs...)
}

// Release releases all at the same time: one that cannot delete its addresses does not
// hold up the others.
func (hs *Holdings) Release(ctx context.Context) error {
	all := hs.all()
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, h := range all {
		wg.Go(func() { errs[i] = h.Release(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Status returns the combined status of all sets.
func (hs *Holdings) Status() vip.Status {
	st := hs.withUngated(hs.main.Status())
	st.Addresses = slices.Grow(st.Addresses, len(hs.owners()))
	for _, s := range hs.Gates.Slots() {
		more := s.Holding.Status()
		st.Applied = st.Applied && more.Applied
		st.NotRemoved += more.NotRemoved
		st.Addresses = append(st.Addresses, more.Addresses...)
		// Every set repeats the reconciler's error.
		isNewError := more.Err != nil && (st.Err == nil || st.Err.Error() != more.Err.Error())
		if isNewError {
			st.Err = errors.Join(st.Err, more.Err)
		}
	}
	return st
}

// HasUp reports whether Status would show an address that matches as up.
func (hs *Holdings) HasUp(matches func(netip.Addr) bool) bool {
	if hs.hasUngated() { // only Status knows whether those count as up
		return slices.ContainsFunc(hs.Status().Addresses, func(a vip.AddressStatus) bool { return a.Up() && matches(a.Prefix.Addr()) })
	}
	return slices.ContainsFunc(hs.all(), func(h Holding) bool { return h.HasUp(matches) })
}

// Changed is closed at the next change of any of them.
func (hs *Holdings) Changed() <-chan struct{} { return hs.main.Changed() }

// Announce makes every set announce its addresses again.
func (hs *Holdings) Announce(reason string) {
	for _, h := range hs.all() {
		h.Announce(reason)
	}
}

// Waits reports whether an address stays down because VRRP has not given it to
// this node.
func (hs *Holdings) Waits(ip netip.Addr) bool {
	s := hs.owners()[ip]
	return s != nil && !s.Permitted()
}

// NoHolding is the Holding of a witness, which never has addresses.
type NoHolding struct{}

func (NoHolding) Set(vip.Wanted)                     {}
func (NoHolding) WaitReleased(context.Context) error { return nil }
func (NoHolding) Release(context.Context) error      { return nil }
func (NoHolding) Status() vip.Status                 { return vip.Status{Applied: true} }
func (NoHolding) HasUp(func(netip.Addr) bool) bool   { return false }
func (NoHolding) Changed() <-chan struct{}           { return nil }
func (NoHolding) Announce(string)                    {}
func (NoHolding) Counter(int, time.Duration)         {}
func (NoHolding) Retain([]netip.Addr)                {}
func (NoHolding) Close(context.Context) error        { return nil }
