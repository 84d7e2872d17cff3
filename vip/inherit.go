package vip

import (
	"context"
	"errors"
	"net/netip"
)

// This file passes addresses between another program and the Keeper, while they stay in the kernel.

// An inheritedCopy is an address in the kernel that counts as the Keeper's own, although it has no mark.
type inheritedCopy struct {
	link   string
	prefix netip.Prefix
}

// Inherit makes the Keeper treat the present copies of these addresses as its own. It rewrites an owned copy in place,
// and removes one that is listed and not owned. No copy is fenced before that. Call Inherit when the program that
// added them has ended, and before a Holding lists or fences them.
func (k *Keeper) Inherit(addrs []Address) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range addrs {
		k.inherited[a.Addr()] = inheritedCopy{a.Link, a.kernelForm(uncovered, 0).Prefix}
	}
}

// markInherited marks the inherited copies in the mirror, and forgets those that are gone. It is called with mu held.
func (k *Keeper) markInherited() {
	copies := make(map[*mirrorLink][]netip.Prefix)
	for addr, c := range k.inherited {
		l := k.mirror.link(c.link)
		if l == nil || !k.mirror.has(l.Index, c.prefix) {
			delete(k.inherited, addr)
			continue
		}
		copies[l] = append(copies[l], c.prefix)
	}
	for l, prefixes := range copies {
		k.mirror.mark(l, prefixes)
	}
}

// viewInherited adds to v how the inherited copy of e differs from the wanted one. It is called with mu held.
func (k *Keeper) viewInherited(e *entry, v *view) {
	c, inherited := k.inherited[e.addr()]
	l := k.mirror.link(c.link)
	switch {
	case !inherited || l == nil:
	case c.link != e.want.Link:
		v.ours = append(v.ours, linkAddr{link: l.Index, prefix: c.prefix})
	case !e.kernel.placed && c.prefix != v.target.prefix:
		v.reform = !v.is6 // the wanted form is then added before the copy is removed
	}
}

// settleInherited follows a job that has placed an address. It is called with mu held.
func (k *Keeper) settleInherited(j *job) {
	placed := inheritedCopy{j.e.want.Link, j.form.Prefix}
	switch {
	case j.unmarked:
		k.inherited[j.e.addr()] = placed
	case k.inherited[j.e.addr()] == placed:
		delete(k.inherited, j.e.addr())
	}
}

// unmarkable returns the places of those jobs whose addresses may get no mark, with their links' names. Before
// Linux 6.4, rewriting an inherited IPv4 address stores none. A new copy would, but deleting the old one ends the
// connections that are masqueraded to it.
func (k *Keeper) unmarkable(jobs []*job) map[linkAddr]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	places := map[linkAddr]string{}
	for _, j := range jobs {
		if _, inherited := k.inherited[j.e.addr()]; inherited && j.e.addr().Is4() || !k.cfg.Host.Marks() {
			places[j.target] = j.e.want.Link
		}
	}
	return places
}

// A bequest is a call of Bequeath.
type bequest struct {
	done chan struct{}
	err  error
}

// Bequeath leaves the addresses to another program: without mark and lifetime, and outside the guard. The Keeper
// changes nothing afterwards. Run must be running.
func (k *Keeper) Bequeath(ctx context.Context) error {
	k.mu.Lock()
	if k.bequest == nil {
		k.bequest = &bequest{done: make(chan struct{})}
	}
	b := k.bequest
	k.wake()
	k.mu.Unlock()
	select {
	case <-b.done:
		return b.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// hasBequeathed performs a waiting Bequeath, and reports whether there has been one.
func (k *Keeper) hasBequeathed() bool {
	k.mu.Lock()
	b := k.bequest
	var changes []Change
	if b != nil {
		changes = k.abandon()
	}
	k.mu.Unlock()
	if b == nil || k.loop.bequeathed {
		return b != nil
	}
	k.loop.bequeathed = true
	errs := k.cfg.Host.Change(changes)
	var recorded []linkAddr
	for _, c := range changes {
		recorded = append(recorded, linkAddrOf(c))
	}
	errs = append(errs, k.cfg.Journal.remove(recorded))
	if k.cfg.Fence != nil { // first, because a disarmed address gets its fence back
		errs = append(errs, k.cfg.Fence(nil))
	}
	entries := make(map[*Holding][]netip.Addr)
	for _, a := range k.loop.armed {
		entries[a.h] = append(entries[a.h], a.as)
	}
	for h, addrs := range entries {
		errs = append(errs, k.cfg.Guard.Disarm(h.gate.group, addrs))
	}
	b.err = errors.Join(errs...)
	close(b.done)
	return true
}

// abandon forgets all entries, and returns the changes that leave their addresses to another program. It is called
// with mu held.
func (k *Keeper) abandon() (changes []Change) {
	for _, h := range k.holdings {
		for _, e := range h.entries {
			if !e.kernel.placed {
				continue
			}
			c := Change{Kind: RefreshAddress, Link: e.kernel.at.link, Address: e.kernel.form}
			c.Address.Protocol, c.Address.Lifetime = 0, 0
			if hasOwnCopy := e.foreign.prefix.IsValid(); hasOwnCopy || !h.wanted.Own || !e.listed {
				c.Kind = DeleteAddress
			}
			changes = append(changes, c)
		}
		if h.applied != h.seq || len(h.entries) > 0 {
			h.notify()
		}
		h.entries, h.given, h.applied, h.gone = nil, nil, h.seq, h.ended
	}
	clear(k.byAddr)
	return changes
}
