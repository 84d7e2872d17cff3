package vip

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/syserr"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// linksOf returns the links that the jobs are for, each once.
func linksOf(jobs []*job) []int {
	var links []int
	for _, j := range jobs {
		if !slices.Contains(links, j.target.link) {
			links = append(links, j.target.link)
		}
	}
	return links
}

// guarded returns the jobs whose link the guard is attached to. The others wait.
func (k *Keeper) guarded(jobs []*job, bad map[int]error, now time.Duration) []*job {
	if len(bad) == 0 {
		return jobs
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var changed []*job
	out := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool {
		why := bad[j.target.link]
		if why != nil && j.e.unguarded(why, now) {
			changed = append(changed, j)
		}
		return why != nil
	})
	for _, h := range holdingsOf(changed) {
		h.notify()
	}
	return out
}

// unguarded postpones an add until the guard is attached to the link. It reports whether the state
// changed.
func (e *entry) unguarded(why error, now time.Duration) (changed bool) {
	e.retry.backoff = backoff.Next(e.retry.backoff, minUnguarded, maxUnguarded)
	e.retry.at = now + e.retry.backoff
	changed = e.setState(StateWaiting, "interface "+e.want.Link+" is not guarded: "+why.Error(), now)
	e.report.noGuard = true
	return changed
}

// confirm checks again that the guard is attached to the links of jobs, and removes the addresses
// from unguarded links.
func (k *Keeper) confirm(jobs []*job) {
	bad := k.cfg.Guard.Attached(linksOf(jobs))
	// Resource exhaustion says nothing about the attachment, which existed a moment ago.
	maps.DeleteFunc(bad, func(_ int, why error) bool { return syserr.ResourceExhausted(why) })
	if len(bad) > 0 {
		k.withdraw(jobs, bad)
	}
}

// withdraw removes the addresses of jobs from links that the guard is not attached to.
func (k *Keeper) withdraw(jobs []*job, bad map[int]error) {
	var out []*job
	k.mu.Lock()
	for _, j := range jobs {
		if bad[j.target.link] != nil && j.e.kernel.placed && j.e.kernel.at == j.target {
			out = append(out, &job{e: j.e, step: step{remove: []linkAddr{j.target}}, target: j.target})
		}
	}
	k.mu.Unlock()
	if len(out) == 0 {
		return
	}
	for link, why := range bad {
		k.log.Error("guard was lost while addresses were being added; removing them", "link", link, "reason", why)
	}
	slices.Reverse(out)
	for k.removeAll(out, k.seq.Load()) { // repeat if a concurrent Set interrupts it
	}
	now := k.now()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, j := range out {
		if j.e.kernel.placed {
			j.e.kernel.spec = Address{} // Mark it as wrongly configured, so that deletion is retried.
		} else {
			j.e.unguarded(bad[j.target.link], now)
		}
	}
	for _, h := range holdingsOf(out) {
		h.notify()
	}
	k.wake()
}

// arm installs the guard entries of jobs, with one call per Holding, and returns the jobs that are
// armed. A guard error for one Holding does not delay another.
func (k *Keeper) arm(jobs []*job, now time.Duration) (armed []*job) {
	armed = jobs
	for _, h := range holdingsOf(jobs) {
		var (
			addrs, entries []netip.Addr
			before         []netip.Addr // entries for a link that has since been re-created
		)
		for _, j := range jobs {
			if j.e.h != h {
				continue
			}
			have := k.loop.armed[j.e.addr()]
			if have.covers(j.e.ip(), j.target.link) {
				continue
			}
			as := guardAddr(j.e.ip(), j.target.link)
			addrs, entries = append(addrs, j.e.addr()), append(entries, as)
			if have.as.IsValid() && have.as != as {
				before = append(before, have.as)
			}
		}
		if len(addrs) == 0 {
			continue
		}
		err := k.cfg.Guard.Arm(h.gate.group, entries)
		if err == nil && len(before) > 0 {
			err = k.cfg.Guard.Disarm(h.gate.group, before)
		}
		h.setErr("guard", err)
		k.mu.Lock()
		// Record them even after an error: some may be armed, and disarming is harmless.
		for i, addr := range addrs {
			k.loop.armed[addr] = arming{h, entries[i], err == nil}
		}
		if err != nil {
			armed = slices.DeleteFunc(slices.Clone(armed), func(j *job) bool {
				if j.e.h != h {
					return false
				}
				h.counters.AddFailures++
				j.e.retry.failed(fmt.Errorf("arm the guard: %w", err), now)
				j.e.setState(StateFailed, "the guard refuses it: "+err.Error(), now)
				return true
			})
			h.notify()
		}
		k.mu.Unlock()
	}
	return armed
}

// guardForeign arms foreign copies. If a copy is to serve and the lease is valid, it also announces
// the copy.
func (k *Keeper) guardForeign(jobs []*job, now time.Duration) {
	k.arm(jobs, now)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, j := range jobs {
		e := j.e
		armed := k.loop.armed[e.addr()].ok
		switch {
		case !armed && !j.step.borrow:
			e.setState(StateForeign, fmt.Sprintf("%s is configured on %s by someone else: THIS NODE ANSWERS FOR IT WITHOUT OWNING IT, as the guard refuses it (%v); remove it: %s",
				e.foreign.prefix, e.want.Link, e.retry.lastErr, view{foreign: e.foreign.prefix, linkName: e.want.Link}.deletion()), now)
		case !armed:
		case !j.step.borrow:
			e.retry.succeeded()
			e.foreign.silent = true
			e.h.log.Warn("foreign copy of an address is silenced by the guard", "vip", e.foreign.prefix, "link", e.want.Link)
		case e.h.valid && e.h.gate.Valid(k.now()):
			e.retry.succeeded()
			e.kernel.borrowed, e.foreign.silent, e.kernel.at, e.lost.missing = true, true, j.target, false
			e.setState(StateBorrowed, "", now) // the next pass fills in the reason
			e.h.log.Warn("foreign copy of an address is used to serve it", "vip", e.foreign.prefix, "link", e.want.Link)
			k.announce(e, now)
		}
	}
	for _, h := range holdingsOf(jobs) {
		h.notify()
	}
}

// freeAfter is how long a standby keeps a foreign copy armed after the address was removed from its
// list. The owner may not have learned of the removal yet.
const freeAfter = 5 * time.Second

// disarm removes the guard entries of addresses that are neither owned nor on their link. An entry
// stays while any copy could answer. The exception is a foreign copy of an address that is no
// longer listed, which belongs to the operator again. It returns when to try again, or never.
func (k *Keeper) disarm(now time.Duration) time.Duration {
	if len(k.loop.armed) == 0 {
		return never
	}
	if now < k.loop.armRetry {
		return k.loop.armRetry
	}
	keep, next := make(map[netip.Addr]bool, len(k.loop.armed)), never
	k.mu.Lock()
	for _, h := range k.holdings {
		for _, e := range h.entries {
			if k.loop.armed[e.addr()].h != h {
				continue
			}
			on := 0
			if l := k.mirror.link(e.want.Link); l != nil {
				on = len(l.addrs[e.ip()])
			}
			copied := k.mirror.has(e.foreign.at.link, e.foreign.at.prefix)
			there := on > 0 || copied
			if there && !e.listed && copied && on <= 1 {
				free := e.unlistedAt + freeAfter
				if there = !h.wanted.Own && now < free; there {
					next = min(next, free)
				}
			}
			if h.wanted.Own && e.listed || e.kernel.placed || e.report.state == StateRemoving && e.retry.lastErr != nil || there {
				keep[e.addr()] = true
			}
		}
	}
	k.mu.Unlock()
	free := map[*Holding][]netip.Addr{}
	for addr, a := range k.loop.armed {
		if !keep[addr] {
			free[a.h] = append(free[a.h], addr)
		}
	}
	for h, addrs := range free {
		slices.SortFunc(addrs, netip.Addr.Compare)
		entries := make([]netip.Addr, len(addrs))
		for i, addr := range addrs {
			entries[i] = k.loop.armed[addr].as
		}
		err := k.cfg.Guard.Disarm(h.gate.group, entries)
		h.setErr("guard", err)
		if err != nil {
			k.loop.armRetry = now + maxBackoff
			next = min(next, k.loop.armRetry)
			continue
		}
		k.mu.Lock()
		for _, addr := range addrs {
			delete(k.loop.armed, addr)
		}
		k.mu.Unlock()
		next = now // the next pass forgets entries that only the guard held
	}
	return next
}

// unguarded returns why a foreign copy of ip on the link must not be armed, or "". The guard
// filters an address on all links, unless it is link-local. Arming would therefore also silence the
// operator's copy on another link, such as a load balancer's real server on lo. It is called with
// mu held.
func (k *Keeper) unguarded(l *mirrorLink, ip netip.Addr) string {
	if k.cfg.Unguarded == nil {
		return "no guard can silence it"
	}
	for _, other := range k.mirror.links {
		if other != l && len(other.addrs[ip]) > 0 && !isLinkLocal(ip) {
			return "it cannot be silenced without silencing the same address on " + other.Name
		}
	}
	return k.cfg.Unguarded(l.Name, ip)
}
