package vip

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// An address belongs to one Holding at a time: the one with its guard entry, if there is one. This
// holds across links, because the kernel answers for an address on every link unless it is
// link-local.

// index adds e to the entries of its address. It is called with mu held.
func (k *Keeper) index(e *entry) {
	addr := e.addr()
	e.next = k.byAddr[addr]
	k.byAddr[addr] = e
	if e.next != nil {
		k.updateRivals(addr)
	}
}

// unindex removes e from the entries of its address. It is called with mu held.
func (k *Keeper) unindex(e *entry) {
	addr := e.addr()
	if first := k.byAddr[addr]; first == e && e.next == nil {
		delete(k.byAddr, addr)
	} else if first == e {
		k.byAddr[addr] = e.next
	} else {
		for before := first; before != nil; before = before.next {
			if before.next == e {
				before.next = e.next
				break
			}
		}
	}
	if e.rival {
		k.updateRivals(addr)
	}
	e.next, e.rival = nil, false
}

// updateRivals records whether several Holdings have an entry for addr. It is called with mu held.
func (k *Keeper) updateRivals(addr netip.Addr) {
	first, rival := k.byAddr[addr], false
	for e := first; e != nil; e = e.next {
		rival = rival || e.h != first.h
	}
	for e := first; e != nil; e = e.next {
		e.rival = rival
	}
	if rival {
		k.rivals[addr] = true
	} else {
		delete(k.rivals, addr)
	}
}

// rank orders the Holdings that compete for an address; the highest gets it.
func (e *entry) rank() int {
	switch {
	case !e.listed:
		return 0
	case e.h.valid:
		return 3
	case e.h.wanted.Own:
		return 2
	}
	return 1
}

// claimant returns the best Holding for addr, excluding than, or nil if no other lists it. It is
// called with mu held.
func (k *Keeper) claimant(addr netip.Addr, than *Holding) *Holding {
	var best *entry
	for e := k.byAddr[addr]; e != nil; e = e.next {
		if e.h == than || e.rank() == 0 {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(e.rank(), best.rank()), cmp.Compare(best.h.order, e.h.order)) > 0 {
			best = e
		}
	}
	if best == nil {
		return nil
	}
	return best.h
}

// holder returns the Holding that acts on an address. It is called with mu held.
func (k *Keeper) holder(addr netip.Addr) *Holding {
	if a, ok := k.loop.armed[addr]; ok {
		return a.h
	}
	if h := k.claimant(addr, nil); h != nil {
		return h
	}
	return k.byAddr[addr].h // one Holding must still clean up what is left
}

// leaveToRival records that another Holding has e's address, and reports whether e's state changed.
// It is called with mu held.
func (e *entry) leaveToRival(now time.Duration) (changed bool) {
	e.foreign.prefix, e.foreign.silent, e.foreign.mute, e.defence.dueAt = netip.Prefix{}, false, "", 0
	e.retry.deleteFailures = 0
	e.retry.succeeded()
	if e.h.wanted.Own && e.listed {
		return e.setState(StateWaiting, "another group on this node still has the address", now)
	}
	return e.setState(StateAbsent, "", now)
}

// A move transfers addresses from one Holding to another.
type move struct {
	from, to *Holding
	// entries is set if from no longer lists the addresses, and their entries move with them.
	// Otherwise from does not own them and has only their guard entries.
	entries bool
	addrs   []netip.Addr
}

// moves returns the pending moves and when to check again. It is called with mu held.
func (k *Keeper) moves(now time.Duration) (moves []*move, next time.Duration) {
	if now < k.loop.moveRetry {
		return nil, k.loop.moveRetry
	}
	for addr := range k.rivals {
		// An address that is not certainly armed was not added, so there is nothing to move.
		a := k.loop.armed[addr]
		if !a.ok {
			continue
		}
		to := k.claimant(addr, a.h)
		if to == nil {
			continue
		}
		listed, present := false, false
		for e := k.byAddr[addr]; e != nil; e = e.next {
			if e.h == a.h {
				listed, present = listed || e.listed, present || e.isPresent()
			}
		}
		if listed && (present || a.h.wanted.Own || !to.wanted.Own) {
			continue // the current Holding keeps it
		}
		i := slices.IndexFunc(moves, func(m *move) bool { return m.from == a.h && m.to == to && m.entries == !listed })
		if i < 0 {
			i = len(moves)
			moves = append(moves, &move{from: a.h, to: to, entries: !listed})
		}
		moves[i].addrs = append(moves[i].addrs, addr)
	}
	return moves, never
}

// moveAll performs the moves, first in the guard and then in the Keeper. The kernel obeys the new
// gate from the first step on. If the guard refuses, the old Holding releases the addresses and the
// new one adds them.
func (k *Keeper) moveAll(moves []*move, now time.Duration) {
	for _, m := range moves {
		slices.SortFunc(m.addrs, netip.Addr.Compare)
		entries := make([]netip.Addr, len(m.addrs))
		for i, addr := range m.addrs {
			entries[i] = k.loop.armed[addr].as
		}
		err := k.cfg.Guard.Move(m.from.gate.group, m.to.gate.group, entries)
		m.to.setErr("guard", err)
		if err != nil {
			k.loop.moveRetry = now + maxBackoff
			continue
		}
		k.mu.Lock()
		for _, addr := range m.addrs {
			k.loop.armed[addr] = arming{m.to, k.loop.armed[addr].as, true}
		}
		if m.entries {
			k.transfer(m)
		}
		m.from.notify()
		m.to.notify()
		k.mu.Unlock()
	}
}

// transfer gives the entries of a move, with their state, to the new Holding, replacing its own
// entries for those addresses. It is called with mu held.
func (k *Keeper) transfer(m *move) {
	in := make(map[*entry]*entry) // replaced entry -> replacement
	count := 0
	for _, addr := range m.addrs {
		for e := k.byAddr[addr]; e != nil; e = e.next {
			if e.h != m.from {
				continue
			}
			delete(m.from.byKey, e.want.key())
			e.h, e.announce.moved = m.to, true
			if old := m.to.byKey[e.want.key()]; old != nil {
				in[old] = e
				e.list(old.want)
				e.listed = old.listed
			} else {
				m.to.entries = append(m.to.entries, e)
			}
			m.to.byKey[e.want.key()] = e
			if e.kernel.placed {
				m.from.given = append(m.from.given, e)
				count++
			}
		}
	}
	m.from.entries = slices.DeleteFunc(m.from.entries, func(e *entry) bool { return e.h != m.from })
	for i, e := range m.to.entries {
		if with := in[e]; with != nil {
			m.to.entries[i] = with
			k.unindex(e)
		}
	}
	for _, addr := range m.addrs {
		k.updateRivals(addr)
	}
	if m.to.own && m.to.lifeAt == 0 && k.cfg.Lifetime > 0 {
		m.to.lifeAt = max(m.from.lifeAt, 1) // at once, if it is not known
	}
	if count > 0 {
		m.to.log.Info("addresses taken over from another group of this node", "count", count, "from", m.from.gate.group)
	}
}
