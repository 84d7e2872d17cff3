package vip

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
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
	queue     *burstQueue[*entry]
	armed     map[netip.Addr]arming
	armRetry  time.Duration
	moveRetry time.Duration
	lifeAt    time.Duration // next refresh of the lifetimes of a Holding whose gate is valid, or never
	reload    bool          // the mirror must be reread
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

// planHolding is plan for one Holding. It is called with mu held.
func (k *Keeper) planHolding(h *Holding, now time.Duration, jobs []job, next time.Duration) ([]job, time.Duration) {
	changed, valid := h.applied != h.seq, h.valid
	h.applied = h.seq
	everything, counter := k.mustReannounce(h), h.counter
	h.counter = burst{}

	for _, e := range h.entries {
		if e.serves() && !k.mirror.has(e.kernel.at.link, e.kernel.at.prefix) {
			k.lose(e)
		}
		if e.rival && k.holder(e.addr()) != h {
			changed = e.leaveToRival(now) || changed
			continue
		}
		v, form := k.view(e, valid)
		s := decide(v)
		if e.lost.untracked = e.lost.untracked && e.want.NoTrack; e.lost.untracked && s.add {
			s = step{state: StateAbsent, why: "removed by someone else; because of no_track it is not added again until this node's next takeover"}
		}
		k.checkForeign(e, v, &s)
		if e.lost.removals.total > 0 {
			k.reportContest(e, now, &s)
		}
		if e.lost.removals.total > 0 {
			next = min(next, e.lost.removals.last()+contestWindow)
		}
		if e.retry.deleteFailures > 0 && len(s.remove) == 0 {
			k.deletable(e, "address that could not be removed is gone or wanted again")
		}
		stuck := e.retry.deleteFailures > 0
		if s.requeue {
			pause := requeuePause
			if v.reform {
				pause = reformPause
			}
			if e.kernel.requeuedAt > 0 && now-e.kernel.requeuedAt < pause {
				next, s.requeue = min(next, e.kernel.requeuedAt+pause), false
			} else {
				jobs = append(jobs, job{e: e, step: s, target: v.target, form: form})
			}
		}
		if s.add || s.adopt || s.guard || len(s.remove) > 0 {
			// Failed adds do not hold up a removal.
			if e.retry.at > now && stuck == (len(s.remove) > 0) {
				next = min(next, e.retry.at)
				continue
			}
			if pause := e.lost.removals.pause(); s.add && e.lost.readdedAt > 0 && now-e.lost.readdedAt < pause {
				next = min(next, e.lost.readdedAt+pause)
				changed = e.setState(StateFailed, cmp.Or(e.lost.removals.why(), "removed again and again"), now) || changed
				continue
			}
			if jobs == nil {
				jobs = make([]job, 0, len(h.entries))
			}
			target := v.target
			if s.borrow {
				target = linkAddr{link: v.link.Index, prefix: v.foreign}
			}
			jobs = append(jobs, job{e: e, step: s, target: target, form: form})
		}
		if !s.add && !s.adopt && !s.borrow && !stuck { // a stuck address stays StateRemoving
			changed = e.setState(s.state, s.why, now) || changed
			if s.state != StatePresent && len(s.remove) == 0 && !s.guard {
				e.retry.succeeded() // there is nothing left to try
			}
		}
		if !e.serves() {
			e.defence.dueAt, e.announce.moved = 0, false
			k.loop.queue.drop(e)
			continue
		}
		if !valid {
			continue
		}
		if e.defence.dueAt > 0 && now >= e.defence.dueAt {
			k.announceTimes(e, 1)
			e.defence.count++
			e.defence.dueAt, e.defence.lastAt = 0, now
		}
		switch {
		case everything || e.announce.moved || k.reannounce[e.kernel.at.link]:
			e.announce.moved = false
			k.announce(e, now)
		case counter.repeat > 0:
			e.announce.fullAt = 0 // VRRP sets the size of this burst
			k.start(e, now, counter)
		case e.announce.secondAt > 0 && now >= e.announce.secondAt:
			k.send(e, now)
		case e.announce.refreshAt > 0 && now >= e.announce.refreshAt:
			s := k.schedule(e)
			k.announceTimes(e, s.RefreshRepeat)
			e.announce.refreshAt = now + s.Refresh
		case e.announce.echo.at > 0 && now >= e.announce.echo.at:
			e.announce.byReply = e.announce.byReply || e.announce.echo.index < 0
			k.announceTimes(e, 1)
			k.scheduleEcho(e, e.announce.echo.index+1)
		}
		if e.announce.echo.at > 0 {
			next = min(next, e.announce.echo.at)
		}
		if e.announce.secondAt > 0 {
			next = min(next, e.announce.secondAt)
		}
		if e.announce.refreshAt > 0 {
			next = min(next, e.announce.refreshAt)
		}
		if e.defence.dueAt > 0 {
			next = min(next, e.defence.dueAt)
		}
	}
	h.entries = slices.DeleteFunc(h.entries, func(e *entry) bool {
		gone := !e.listed && !e.kernel.placed && (e.report.state == StateAbsent || e.report.state == StateForeign) && k.loop.armed[e.addr()].h != h
		if gone {
			delete(h.byKey, e.want.key())
			k.unindex(e)
			changed = true // another Holding may be waiting for the address
		}
		return gone
	})
	if h.refreshes() {
		k.loop.lifeAt = min(k.loop.lifeAt, h.lifeAt)
	}
	if changed {
		h.notify()
	}
	return jobs, next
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
