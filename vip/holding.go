package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A Holding is an address set under one gate: the addresses of an ownership group, or of one of its
// virtual routers. Holdings are independent, except that an address listed by several belongs to
// one at a time (see Set).
type Holding struct {
	k     *Keeper
	gate  *Gate
	log   *slog.Logger
	order int // position in the order of creation
	// parent is the Holding whose Changed also signals this one's changes, or nil.
	parent *Holding

	// The following fields are written with k.mu held.
	wanted   Wanted
	retained map[netip.Addr]bool // see Retain
	fenced   []Address           // see Fence
	muted    []Address           // see Mute
	seq      uint64              // calls of Set so far
	applied  uint64              // the latest seq that the loop has processed
	ended    bool                // Close was called
	gone     bool                // closed, and nothing is left
	entries  []*entry
	byKey    map[key]*entry // wanted ones in order, then others still held
	given    []*entry       // entries moved to another Holding, which may have to delete them
	again    string         // reason to announce everything again, or empty
	counter  burst          // requested by Counter
	errs     map[string]error
	changed  chan struct{}
	counters Counters

	// The following fields belong to the Run goroutine.
	followed uint64 // the seq whose list the entries reflect
	own      bool   // wanted.Own as of the last pass
	valid    bool   // owned, and the gate was valid in the last pass
	opened   uint64 // how often the gate had turned valid
	openings uint64 // the same, as of the last announcement of everything
	term     uint64
	lifeAt   time.Duration // next refresh of lifetimes, 0 for none
}

// Hold returns a new, empty Holding under gate, which no other Holding may use. It may be called at
// any time.
func (k *Keeper) Hold(gate *Gate) *Holding { return k.hold(gate, nil) }

// Beside is like Hold, but h.Changed also signals the changes of the new Holding.
func (h *Holding) Beside(gate *Gate) *Holding { return h.k.hold(gate, h) }

func (k *Keeper) hold(gate *Gate, parent *Holding) *Holding {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := &Holding{
		k: k, gate: gate, log: k.log.With("group", gate.group), order: k.held, parent: parent,
		byKey: map[key]*entry{}, errs: map[string]error{}, changed: make(chan struct{}),
	}
	k.held++
	k.holdings = append(k.holdings, h)
	gate.onValid(k.wake)
	return h
}

// Set replaces the wanted state. It never blocks. To release the addresses, shut the gate first.
//
// If several Holdings list an address, the one that has it keeps it, in the kernel and in the
// guard. When that Holding stops listing it, the address and its guard entry pass to another at
// once. If the other Holding owns it, the address stays in the kernel and from then on answers
// under the other gate alone. Otherwise it is removed. An address that leaves one list before it
// enters another is removed in between; use SetAll to change both lists at once.
func (h *Holding) Set(w Wanted) { SetAll(Want{h, w}) }

// A Want pairs a Holding with its wanted state, for SetAll.
type Want struct {
	Holding *Holding
	Wanted  Wanted
}

// SetAll calls Set atomically on several Holdings of one Keeper.
func SetAll(wants ...Want) {
	if len(wants) == 0 {
		return
	}
	k := wants[0].Holding.k
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, want := range wants {
		h, w := want.Holding, want.Wanted
		if k.closing || h.ended || h.seq > 0 && equalWanted(h.wanted, w) {
			continue
		}
		w.Addresses = slices.Clone(w.Addresses)
		h.set(w)
	}
}

// set is called with mu held.
func (h *Holding) set(w Wanted) {
	h.wanted = w
	h.seq++
	h.k.seq.Add(1)
	h.k.wake()
}

func equalWanted(a, b Wanted) bool {
	return a.Own == b.Own && a.Term == b.Term && a.Schedule == b.Schedule && slices.Equal(a.Addresses, b.Addresses)
}

// Announce requests a new burst for all present addresses. Call it when the neighbours' caches may
// be stale, for example after a partition has healed. It never blocks.
func (h *Holding) Announce(reason string) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	h.again = reason
	h.k.wake()
}

// Counter answers another router that has claimed the addresses. It requests repeat announcements
// of each present address now, and again after delay unless that is 0. It never blocks.
func (h *Holding) Counter(repeat int, delay time.Duration) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	h.counter = burst{repeat, delay}
	h.k.wake()
}

// Release stops owning the addresses and waits like WaitReleased. It keeps the address list.
func (h *Holding) Release(ctx context.Context) error {
	h.k.mu.Lock()
	if h.wanted.Own && !h.k.closing {
		w := h.wanted
		w.Own = false
		h.set(w)
	}
	h.k.mu.Unlock()
	return h.WaitReleased(ctx)
}

// WaitReleased waits until the Keeper has processed the latest Set, and every address that this
// Holding added has been removed or is owned by another Holding. It returns ErrOwned if the wanted
// state is to own the addresses. If ctx ends or Run returns first, the error names the remaining
// addresses.
func (h *Holding) WaitReleased(ctx context.Context) error {
	for {
		h.k.mu.Lock()
		own, released, stopped, changed := h.wanted.Own, h.released(), h.k.stopped, h.changed
		var present string
		if !released {
			present = fewOf(h.present())
		}
		h.k.mu.Unlock()
		switch {
		case own:
			return ErrOwned
		case released:
			return nil
		case stopped:
			return fmt.Errorf("release addresses: keeper has stopped, still present: %s", present)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("release addresses: %w, still present: %s", context.Cause(ctx), present)
		}
	}
}

// Close shuts the gate permanently and removes the addresses from the kernel and the guard.
// Addresses that other Holdings list pass to those.
//
// It returns nil when nothing is left, and the group's number can then be used for another gate.
// That is at once if the Holding owns nothing, and within 5 s if foreign copies are armed. If ctx
// ends first, the error names the remaining addresses. The removal continues, and Close may be
// called again.
func (h *Holding) Close(ctx context.Context) error {
	h.gate.end()
	h.k.mu.Lock()
	if !h.ended {
		h.ended = true
		h.set(Wanted{})
	}
	h.k.mu.Unlock()
	for {
		h.k.mu.Lock()
		gone, stopped, changed, present := h.gone, h.k.stopped, h.changed, fewOf(h.present())
		h.k.mu.Unlock()
		switch {
		case gone:
			return nil
		case stopped:
			return fmt.Errorf("close the addresses of group %d: keeper has stopped, still present: %s", h.gate.group, present)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("close the addresses of group %d: %w, still present: %s", h.gate.group, context.Cause(ctx), present)
		}
	}
}

// released is called with mu held.
func (h *Holding) released() bool {
	return h.applied == h.seq && !slices.ContainsFunc(h.entries, (*entry).isPresent) && !slices.ContainsFunc(h.given, (*entry).isUnowned)
}

// isPresent reports whether the Keeper has the address in the kernel, or still has to remove it.
func (e *entry) isPresent() bool { return e.kernel.placed || e.report.state == StateRemoving }

// isUnowned reports whether an address that moved to another Holding still has to be removed.
func (e *entry) isUnowned() bool { return e.isPresent() && !(e.h.wanted.Own && e.listed) }

// present names the addresses still on the kernel. It is called with mu held.
func (h *Holding) present() []string {
	var names []string
	for _, e := range h.entries {
		if e.isPresent() {
			names = append(names, e.want.String())
		}
	}
	for _, e := range h.given {
		if e.isUnowned() {
			names = append(names, e.want.String())
		}
	}
	return names
}

func fewOf(names []string) string {
	if len(names) == 0 {
		return "none known"
	}
	if len(names) > 5 {
		return strings.Join(append(names[:5:5], fmt.Sprintf("and %d more", len(names)-5)), ", ")
	}
	return strings.Join(names, ", ")
}

// notify closes the channel of Changed. It is called with mu held.
func (h *Holding) notify() {
	close(h.changed)
	h.changed = make(chan struct{})
	if h.parent != nil {
		h.parent.notify()
	}
	h.k.notify()
}

// err joins the errors of the Keeper and of the Holding. It is called with mu held.
func (h *Holding) err() error {
	if len(h.k.errs) == 0 && len(h.errs) == 0 {
		return nil
	}
	var errs []error
	for _, parts := range []map[string]error{h.k.errs, h.errs} {
		for _, part := range slices.Sorted(maps.Keys(parts)) {
			errs = append(errs, parts[part])
		}
	}
	return errors.Join(errs...)
}

// setErr records the error of a part of the Holding, or nil, and logs changes.
func (h *Holding) setErr(part string, err error) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	if setErr(h.errs, part, err, h.log) {
		h.notify()
	}
}
