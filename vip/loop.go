package vip

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// minBackoff and maxBackoff bound the time between two attempts at one address.
	minBackoff = 10 * time.Millisecond
	maxBackoff = time.Second
	// minUnguarded and maxUnguarded bound the time between two checks whether the guard has
	// attached to a link. Attaching takes 4 to 520 ms.
	minUnguarded = 2 * time.Millisecond
	maxUnguarded = 100 * time.Millisecond
	// requeuePause is the minimum time between two moves of one address behind the link's others.
	// reformPause applies instead if the address may lack its route meanwhile.
	requeuePause = time.Second
	reformPause  = 50 * time.Millisecond
)

// loopState belongs to the Run goroutine.
type loopState struct {
	stint      wait.Stint
	queue      *burstQueue[*entry]
	armed      map[netip.Addr]arming
	armRetry   time.Duration
	moveRetry  time.Duration
	lifeAt     time.Duration // next refresh of the lifetimes of a Holding whose gate is valid, or never
	reload     bool          // the mirror must be reread
	bequeathed bool
	// announceAt is when a failed announcement is retried, or never.
	announceAt time.Duration
	raised     map[int]bool       // on-demand links that the Keeper has set up
	fenced     map[netip.Addr]int // as the guard has them; nil if that is not certain
}

// An arming is the guard entry of an address. It determines which Holding has the address. It is
// written with mu held.
type arming struct {
	h  *Holding
	as netip.Addr // see guardAddr
	ok bool       // the entry certainly exists
}

// covers reports whether the guard has an entry for an address on a link.
func (a arming) covers(ip netip.Addr, link int) bool { return a.ok && a.as == guardAddr(ip, link) }

// pass does everything that is due and returns when the next pass is. If Set is called meanwhile,
// it returns early and asks for another pass at once.
func (k *Keeper) pass() (next time.Duration) {
	if k.hasBequeathed() {
		return never
	}
	k.loop.stint.Begin()
	defer k.loop.stint.GiveWay()
	now := k.now()
	if wait := k.ensureMirror(); wait > 0 {
		return now + wait
	}
	seq, jobs, moves, next := k.plan(now)
	if len(moves) > 0 {
		k.moveAll(moves, now)
		return now
	}

	var removes, adds, guards, requeues []*job
	for i := range jobs {
		switch j := &jobs[i]; {
		case len(j.step.remove) > 0:
			removes = append(removes, j)
		case j.step.guard:
			guards = append(guards, j)
		case j.step.requeue:
			requeues = append(requeues, j)
		default:
			adds = append(adds, j)
		}
	}
	if len(guards) > 0 {
		k.guardForeign(guards, now)
		next = now
	}
	// Delete last to first. The first IPv4 address of a subnet is the kernel's primary, and
	// deleting a primary that has a thousand secondaries takes 8 ms.
	slices.Reverse(removes)
	slices.Reverse(requeues)
	inOrder(removes)
	inOrder(adds)
	if len(removes) > 0 {
		if k.removeAll(removes, seq) {
			return now
		}
		now = k.now()
		next = now // an obstacle to an add may be gone
	}
	if len(adds) > 0 {
		if k.addAll(adds, now, seq) {
			return now
		}
		next = now
	}
	if len(requeues) > 0 {
		if k.requeueAll(requeues, seq) {
			return now
		}
		next = now
	}
	next = min(next, k.fence(now), k.disarm(now), k.switchLinks(now)) // last, so that no takeover waits for it
	if now >= k.loop.lifeAt && k.refreshLifetimes(seq) {
		return now
	}
	next = min(next, k.loop.lifeAt)
	k.loop.announceAt = never
	if k.sendDue(false, seq) {
		return now
	}
	next = min(next, k.loop.announceAt)
	if at, ok := k.loop.queue.wake(); ok {
		next = min(next, at)
	}
	return next
}

// interrupted is called before each batch or frame. It reports whether Set was called since seq.
func (k *Keeper) interrupted(seq uint64) bool {
	k.loop.stint.GiveWay()
	return k.seq.Load() != seq
}

// ensureMirror reads the kernel's state if the mirror is missing or out of date. It returns how
// long to wait before the mirror can be used.
func (k *Keeper) ensureMirror() (wait time.Duration) {
	k.mu.Lock()
	if k.mirror != nil && !k.loop.reload && !k.behind {
		k.mu.Unlock()
		return 0
	}
	k.reloading, k.missed, k.behind = true, nil, false
	k.mu.Unlock()

	links, err := k.cfg.Host.Links()
	k.setErr("listing addresses", err)

	k.mu.Lock()
	defer k.mu.Unlock()
	missed, superseded := k.missed, !k.reloading
	k.reloading, k.missed = false, nil
	switch {
	case superseded: // by a Snapshot
		k.loop.reload = false
		if k.behind {
			return time.Millisecond
		}
	case err == nil:
		k.loop.reload = false
		k.mirror = newMirror(links)
		// The list may or may not include the changes made while it was read. Replaying them gives
		// the current state either way.
		for _, ev := range missed {
			k.mirror.apply(ev)
		}
	case k.mirror == nil:
		for _, h := range k.holdings {
			if !h.wanted.Own && h.applied != h.seq { // nothing was ever added
				h.applied = h.seq
				h.notify()
			}
		}
		return 100 * time.Millisecond
	}
	return 0
}

// plan applies the latest wanted states, decides about every address, and returns the work to do.
// It changes nothing outside the Keeper. Moves take precedence: if there are any, it returns no
// jobs.
func (k *Keeper) plan(now time.Duration) (seq uint64, jobs []job, moves []*move, next time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	seq, next = k.seq.Load(), never
	k.markInherited()
	for _, h := range k.holdings {
		h.follow(now)
	}
	if len(k.rivals) > 0 {
		if moves, next = k.moves(now); len(moves) > 0 {
			return seq, nil, moves, now
		}
	}
	k.loop.lifeAt = never
	for _, h := range k.holdings {
		jobs, next = k.planHolding(h, now, jobs, next)
	}
	for _, h := range k.holdings {
		if n := len(h.given); n > 0 {
			h.given = slices.DeleteFunc(h.given, func(e *entry) bool { return !e.isUnowned() })
			if len(h.given) < n {
				h.notify()
			}
		}
	}
	clear(k.reannounce)
	k.holdings = slices.DeleteFunc(k.holdings, func(h *Holding) bool {
		h.gone = h.ended && len(h.entries) == 0 && h.applied == h.seq
		if h.gone {
			h.notify()
		}
		return h.gone
	})
	return seq, jobs, nil, next
}

// follow applies the latest Set. It is called with mu held.
func (h *Holding) follow(now time.Duration) {
	own := h.wanted.Own
	if h.followed != h.seq {
		h.followed = h.seq
		h.listEntries(now)
		if own != h.own {
			h.own = own
			for _, e := range h.entries {
				e.retry.at = 0 // a release does not wait for a backoff
				if e.lost.untracked {
					e.lost.untracked, e.lost.missing = false, false
				}
			}
		}
		if !own {
			for _, e := range h.entries {
				e.kernel.borrowed = false
			}
		}
	}
	if !own && len(h.retained) == 0 {
		h.lifeAt = 0
	}
	h.valid, h.opened = h.gate.state(now)
	h.valid = h.valid && own
}

// mustReannounce reports whether every present address of h must be announced again. It is called
// with mu held.
func (k *Keeper) mustReannounce(h *Holding) bool {
	if !h.valid {
		// Nothing may be sent now, and the next opening triggers a new announcement anyway.
		k.loop.queue.dropAll(h.entries)
		h.again = ""
		return false
	}
	reason := h.again
	h.again = ""
	if h.openings != h.opened {
		reason = "the lease is valid again"
	}
	if h.term != h.wanted.Term {
		reason = "new term"
	}
	h.openings, h.term = h.opened, h.wanted.Term
	if reason != "" {
		h.log.Debug("announcing all addresses", "reason", reason)
	}
	return reason != ""
}

// listEntries makes the entries follow a new Wanted. It is called with mu held.
func (h *Holding) listEntries(now time.Duration) {
	old := h.entries
	was := make(map[*entry]bool, len(old))
	for _, e := range old {
		was[e] = e.listed
		e.listed = false
	}
	h.entries = make([]*entry, 0, len(h.wanted.Addresses))
	for _, a := range h.wanted.Addresses {
		e := h.byKey[a.key()]
		fresh := e == nil
		if fresh {
			e = &entry{h: h, report: reportedState{since: now}}
			h.byKey[a.key()] = e
		}
		if e.listed {
			continue
		}
		e.list(a)
		h.entries = append(h.entries, e)
		if fresh {
			h.k.index(e)
		}
	}
	for _, e := range old {
		if !e.listed {
			if was[e] {
				e.unlistedAt = now
			}
			h.entries = append(h.entries, e)
		}
	}
}

// list records the wanted configuration of e. It is called with mu held.
func (e *entry) list(a Address) {
	if !e.want.samePlacing(a) {
		e.retry.at, e.retry.backoff = 0, 0
	}
	if e.want != a {
		e.kernel.coverage = coverage{}
	}
	e.listed, e.want = true, a
}

// view gathers what decide needs. It is called with mu held.
func (k *Keeper) view(e *entry, valid bool) (view, KernelAddress) {
	ip := e.ip()
	v := view{own: e.h.wanted.Own && e.listed, retained: e.isRetained(), gate: valid, is6: ip.Is6(), linkName: e.want.Link}
	if e.kernel.placed {
		v.ours = append(v.ours, e.kernel.at)
	}
	l := k.mirror.link(e.want.Link)
	if l == nil {
		return v, KernelAddress{}
	}
	v.link = &l.Link
	if e.want.OnDemand && !l.Up {
		raised := l.Link
		raised.Up = true // as it will be
		v.link = &raised
	}
	for _, a := range l.addrs[ip] {
		p := linkAddr{link: l.Index, prefix: a.Prefix}
		switch {
		case e.kernel.placed && p == e.kernel.at:
		case a.Protocol == AddrProtocol || k.cfg.Journal.has(p):
			v.ours = append(v.ours, p)
		default:
			v.foreign, v.mute = a.Prefix, ""
			if a.DADFailed {
				v.mute = "another node answers for it (duplicate address detection has failed), so that the kernel does not use it"
			} else if a.Tentative {
				v.mute = "its duplicate address detection has not finished"
			}
		}
	}
	if v.foreign.IsValid() && !e.kernel.borrowed {
		v.unguarded = k.unguarded(l, ip)
	}
	around := k.coverageOf(e, l)
	form := e.want.kernelForm(around.cover, k.cfg.Lifetime)
	form.Deprecated = form.Deprecated && !e.want.standsForItsPrefix(around.cover)
	if e.kernel.placed && e.kernel.at.link == l.Index {
		same := e.kernel.spec.samePlacing(e.want)
		v.put = same && form == e.kernel.form
		v.reform = same && form != e.kernel.form
		v.changed = !same
		v.behind = v.put && around.after > l.order[form.Prefix]
	}
	v.target = linkAddr{link: l.Index, prefix: form.Prefix}
	k.viewInherited(e, &v)
	return v, form
}

// checkForeign records the state of a foreign copy of e's address, and removes from s the actions
// that are already done. It is called with mu held.
func (k *Keeper) checkForeign(e *entry, v view, s *step) {
	armed := v.link != nil && k.loop.armed[e.addr()].covers(e.ip(), v.link.Index)
	if e.kernel.borrowed && !s.borrow && s.state != StateWaiting {
		e.kernel.borrowed = false
	}
	if !e.listed {
		s.guard = false // the copy belongs to the operator again; see disarm
	}
	e.foreign.prefix, e.foreign.silent, e.foreign.mute = v.foreign, false, v.mute
	if !v.foreign.IsValid() {
		return
	}
	e.foreign.at = linkAddr{v.link.Index, v.foreign}
	e.foreign.silent = armed && k.cfg.Unguarded != nil && k.cfg.Unguarded(v.linkName, e.ip()) == ""
	switch {
	case !s.guard:
	case s.borrow && !(armed && e.kernel.borrowed && e.kernel.at == linkAddr{v.link.Index, v.foreign}):
	case !s.borrow && !armed:
	default:
		s.guard, s.borrow = false, false
	}
}

// reportContest logs and reports that another program keeps removing the address. It is called with
// mu held.
func (k *Keeper) reportContest(e *entry, now time.Duration, s *step) {
	if e.lost.removals.settle(now) {
		e.h.log.Info("address is no longer being removed by another program", "vip", e.ip(), "link", e.want.Link)
	}
	if e.lost.removals.remind(now) {
		e.h.log.Warn("address is still being removed", "vip", e.ip(), "link", e.want.Link, "reason", e.lost.removals.why())
	}
	if s.state == StatePresent && s.why == "" {
		s.why = e.lost.removals.why()
	}
}
