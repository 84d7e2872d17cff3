package vip

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// watch keeps the mirror up to date until ctx ends.
func (k *Keeper) watch(ctx context.Context) {
	for {
		err := k.cfg.Host.Watch(ctx, k.observe)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			err = fmt.Errorf("watch addresses: ended without a reason")
		}
		k.setErr("watching addresses", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

// observe applies one kernel event.
func (k *Keeper) observe(ev Event) {
	if ev.Kind == Snapshot {
		k.setErr("watching addresses", nil)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if ev.Kind == Snapshot {
		next := newMirror(ev.Links)
		if k.mirror != nil {
			for _, i := range k.mirror.linksToReannounce(next) {
				k.running(i)
			}
		}
		k.mirror = next
		// The snapshot may predate our own recent changes. Before the loop treats a missing address
		// as lost, it lists the addresses itself, while it is changing nothing.
		k.behind = slices.ContainsFunc(k.holdings, func(h *Holding) bool {
			return slices.ContainsFunc(h.entries, func(e *entry) bool { return e.kernel.placed && !next.has(e.kernel.at.link, e.kernel.at.prefix) })
		})
		clear(k.deletes)
		k.reloading, k.missed = false, nil
		k.wake()
		return
	}
	if k.mirror == nil {
		return
	}
	p := linkAddr{link: ev.Link.Index, prefix: ev.Address.Prefix}
	if ev.Kind == AddressAdded || ev.Kind == AddressRemoved {
		// Events lag behind our own changes. Any event that precedes the event of our own deletion
		// is older than the mirror.
		if n := k.deletes[p]; n > 0 {
			if ev.Kind == AddressRemoved {
				if n--; n == 0 {
					delete(k.deletes, p)
				} else {
					k.deletes[p] = n
				}
			}
			return
		}
	}
	if k.reloading {
		k.missed = append(k.missed, ev)
	}
	changed, reannounce := k.mirror.apply(ev)
	if reannounce {
		k.running(ev.Link.Index)
	}
	if ev.Kind == AddressRemoved && k.adding {
		k.overtaken = true
	}
	if ev.Kind == AddressRemoved && changed {
		for e := k.byAddr[addrOn(p.prefix.Addr(), k.mirror.links[p.link].Name)]; e != nil; e = e.next {
			if e.serves() && e.kernel.at == p {
				k.lose(e)
			}
		}
	}
	if changed || reannounce {
		k.wake()
	}
}

// running records that a link has started running or has a new MAC address. It is called with mu
// held.
func (k *Keeper) running(link int) {
	k.reannounce[link] = true
	if k.cfg.Traffic != nil {
		k.cfg.Traffic.Forget(link)
	}
}

// lose records that e's address has left the kernel without the Keeper deleting it. It is called
// with mu held.
func (k *Keeper) lose(e *entry) {
	e.kernel.requeuedAt = 0 // an address that is put back may stand first again
	borrowed := e.kernel.borrowed
	e.kernel.placed, e.kernel.borrowed = false, false
	if !e.h.wanted.Own || !e.listed {
		return
	}
	e.lost.missing = true
	e.lost.why = "removed by someone else, or expired"
	if borrowed {
		e.lost.why = "the foreign copy that served it was removed"
	}
	if l := k.mirror.links[e.kernel.at.link]; l == nil || !l.Up {
		e.lost.why = "lost with its link"
	}
	loud, began := true, false
	if l := k.mirror.links[e.kernel.at.link]; l != nil && l.Up {
		now := k.now()
		loud, began = e.lost.removals.removed(now)
		expired := k.cfg.Lifetime > 0 && now > e.h.lifeAt+k.cfg.Lifetime/3
		e.lost.untracked = e.want.NoTrack && !borrowed && !expired
	}
	if loud {
		e.h.log.Warn("address has gone from the kernel", "vip", e.ip(), "link", e.want.Link, "reason", e.lost.why)
	}
	if began {
		e.h.log.Error("ANOTHER PROGRAM KEEPS REMOVING AN ADDRESS", "vip", e.ip(), "link", e.want.Link, "reason", e.lost.removals.why())
	}
}
