package vip

import (
	"cmp"
	"slices"
	"time"
)

// A holdingPlan is what one pass over a Holding has found to do.
type holdingPlan struct {
	now     time.Duration
	jobs    []job
	next    time.Duration // when the next pass is due
	changed bool          // the Holding's status has changed
}

// planHolding is plan for one Holding. It is called with mu held, as are its parts.
func (k *Keeper) planHolding(h *Holding, now time.Duration, jobs []job, next time.Duration) ([]job, time.Duration) {
	p := holdingPlan{now: now, jobs: jobs, next: next, changed: h.applied != h.seq}
	h.applied = h.seq
	everything, counter := k.mustReannounce(h), h.counter
	h.counter = burst{}

	for _, e := range h.entries {
		if postponed := k.planAddress(&p, h, e); postponed {
			continue
		}
		if !e.serves() {
			e.defence.dueAt, e.announce.moved = 0, false
			k.loop.queue.drop(e)
		} else if h.valid {
			k.planAnnouncements(&p, e, everything, counter)
		}
	}
	k.forgetRemoved(&p, h)
	if h.refreshes() {
		k.loop.lifeAt = min(k.loop.lifeAt, h.lifeAt)
	}
	if p.changed {
		h.notify()
	}
	return p.jobs, p.next
}

// planAddress plans the changes of one address in the kernel. It reports whether they must wait.
func (k *Keeper) planAddress(p *holdingPlan, h *Holding, e *entry) (postponed bool) {
	if e.serves() && !k.mirror.has(e.kernel.at.link, e.kernel.at.prefix) {
		k.lose(e)
	}
	if e.rival && k.holder(e.addr()) != h {
		p.changed = e.leaveToRival(p.now) || p.changed
		return true
	}
	v, form := k.view(e, h.valid)
	s := k.stepFor(p, e, v)
	stuck := e.retry.deleteFailures > 0
	j := job{e: e, step: s, target: v.target, form: form, readd: e.lost.missing}
	if s.requeue {
		j.step.requeue = p.planRequeue(j, v)
	}
	if s.bringsUp() || s.silences() {
		if p.backsOff(e, s, stuck) {
			return true
		}
		p.planChange(h, j, v)
	}
	if !stuck { // a stuck address stays StateRemoving
		p.settleState(e, s)
	}
	return false
}

func (s step) bringsUp() bool { return s.add || s.adopt }
func (s step) silences() bool { return s.guard || len(s.remove) > 0 }

// planRequeue plans the job that requeues an address, unless the last one was too recent.
func (p *holdingPlan) planRequeue(j job, v view) (planned bool) {
	pause := requeuePause
	if v.reform {
		pause = reformPause
	}
	if p.waits(j.e.kernel.requeuedAt, pause) {
		return false
	}
	p.jobs = append(p.jobs, j)
	return true
}

// planChange plans the job that brings an address up or silences it.
func (p *holdingPlan) planChange(h *Holding, j job, v view) {
	if p.jobs == nil {
		p.jobs = make([]job, 0, len(h.entries))
	}
	if j.step.borrow {
		j.target = linkAddr{link: v.link.Index, prefix: v.foreign}
	}
	p.jobs = append(p.jobs, j)
}

// settleState gives an address the state of its step, unless the result of a job will set the state.
func (p *holdingPlan) settleState(e *entry, s step) {
	if s.bringsUp() || s.borrow {
		return
	}
	p.changed = e.setState(s.state, s.why, p.now) || p.changed
	if s.state != StatePresent && !s.silences() {
		e.retry.succeeded() // there is nothing left to try
	}
}

// stepFor is decide, corrected for what other software has done to the address.
func (k *Keeper) stepFor(p *holdingPlan, e *entry, v view) step {
	s := decide(v)
	e.lost.untracked = e.lost.untracked && e.want.NoTrack
	if e.lost.untracked && s.add {
		s = step{state: StateAbsent, why: "removed by someone else; because of no_track it is not added again until this node's next takeover"}
	}
	k.checkForeign(e, v, &s)
	if e.lost.removals.total > 0 {
		k.reportContest(e, p.now, &s) // forgets old removals
	}
	if e.lost.removals.total > 0 {
		p.next = min(p.next, e.lost.removals.last()+contestWindow)
	}
	if e.retry.deleteFailures > 0 && len(s.remove) == 0 {
		k.deletable(e, "address that could not be removed is gone or wanted again")
	}
	return s
}

// backsOff reports whether a step must wait, because the last one failed or was undone.
func (p *holdingPlan) backsOff(e *entry, s step, stuck bool) bool {
	repeatsFailure := stuck == (len(s.remove) > 0) // failed adds do not hold up a removal
	if e.retry.at > p.now && repeatsFailure {
		p.next = min(p.next, e.retry.at)
		return true
	}
	if s.add && p.waits(e.lost.readdedAt, e.lost.removals.pause()) {
		p.changed = e.setState(StateFailed, cmp.Or(e.lost.removals.why(), "removed again and again"), p.now) || p.changed
		return true
	}
	return false
}

// waits reports whether the pause after an event still lasts, and then schedules a pass for its end.
// at is 0 if there was no event.
func (p *holdingPlan) waits(at, pause time.Duration) bool {
	lasts := at > 0 && p.now-at < pause
	if lasts {
		p.next = min(p.next, at+pause)
	}
	return lasts
}

// planAnnouncements queues the announcements that are due for an address that serves.
func (k *Keeper) planAnnouncements(p *holdingPlan, e *entry, everything bool, counter burst) {
	now := p.now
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
	for _, at := range [...]time.Duration{e.announce.echo.at, e.announce.secondAt, e.announce.refreshAt, e.defence.dueAt} {
		if at > 0 {
			p.next = min(p.next, at)
		}
	}
}

// forgetRemoved drops the entries that are neither listed nor in the kernel.
func (k *Keeper) forgetRemoved(p *holdingPlan, h *Holding) {
	h.entries = slices.DeleteFunc(h.entries, func(e *entry) bool {
		removed := !e.kernel.placed && (e.report.state == StateAbsent || e.report.state == StateForeign)
		gone := !e.listed && removed && k.loop.armed[e.addr()].h != h
		if gone {
			delete(h.byKey, e.want.key())
			k.unindex(e)
			p.changed = true // another Holding may be waiting for the address
		}
		return gone
	})
}
