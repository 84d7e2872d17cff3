package vip

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// removeAll performs the removals of jobs. It reports whether it stopped because Set was called.
func (k *Keeper) removeAll(jobs []*job, seq uint64) (stale bool) {
	start := k.now()
	var gone []linkAddr
	var count tally
	defer func() {
		k.setErr("address journal", k.cfg.Journal.remove(gone))
		count.log("addresses removed", k.now()-start)
	}()
	changes := make([]Change, 0, len(jobs))
	owners := make([]*job, 0, len(jobs)) // the job of each change
	failed := map[*job]bool{}
	k.mu.Lock()
	for _, j := range jobs {
		for _, p := range j.step.remove {
			changes = append(changes, Change{Kind: DeleteAddress, Link: p.link,
				Address: KernelAddress{Prefix: p.prefix, Subnet: p.prefix.Masked(), Peer: k.mirror.peer(p), Protocol: AddrProtocol}})
			owners = append(owners, j)
		}
	}
	k.mu.Unlock()
	for size := newBatchSize(deleteBatch); len(changes) > 0; {
		if k.interrupted(seq) {
			return true
		}
		n := size.of(len(changes))
		k.mu.Lock()
		for _, c := range changes[:n] {
			k.deletes[linkAddrOf(c)]++
		}
		k.mu.Unlock()
		began := k.now()
		errs := k.cfg.Host.Change(changes[:n])
		now := k.now()
		size.took(n, now-began)
		k.mu.Lock()
		for i, c := range changes[:n] {
			j, p, err := owners[i], linkAddrOf(c), errorOf(errs, i)
			if err != nil {
				k.undelete(p) // no event will follow
			}
			if err == nil || errors.Is(err, ErrGone) {
				gone = append(gone, p)
				count.add(j.e.h)
				k.removed(j.e, p, now)
			} else {
				failed[j] = true
				k.deleteFailed(j.e, p, err, now)
			}
			if last := i+1 == len(changes) || owners[i+1] != j; last && !failed[j] {
				k.deletable(j.e, "address removed after failures")
			}
		}
		k.mu.Unlock()
		changes, owners = changes[n:], owners[n:]
	}
	return false
}

// A tally counts changes per Holding.
type tally []struct {
	h *Holding
	n int
}

func (t *tally) add(h *Holding) {
	for i := range *t {
		if (*t)[i].h == h {
			(*t)[i].n++
			return
		}
	}
	*t = append(*t, struct {
		h *Holding
		n int
	}{h, 1})
}

func (t tally) log(what string, took time.Duration) {
	for _, of := range t {
		of.h.log.Info(what, "count", of.n, "took", took)
	}
}

// undelete cancels the expectation of a deletion event. It is called with mu held.
func (k *Keeper) undelete(p linkAddr) {
	if k.deletes[p]--; k.deletes[p] <= 0 {
		delete(k.deletes, p)
	}
}

func linkAddrOf(c Change) linkAddr { return linkAddr{link: c.Link, prefix: c.Address.Prefix} }

// deleteFailed records a failed deletion. Only the first failure is logged, even if the error
// changes; the status has the count. It is called with mu held.
func (k *Keeper) deleteFailed(e *entry, p linkAddr, err error, now time.Duration) {
	if e.retry.deleteFailures == 0 {
		e.retry.backoff = 0 // reset the backoff of earlier adds
	}
	err = fmt.Errorf("delete %s: %w", p.prefix, err)
	e.retry.failed(err, now)
	e.retry.deleteFailures++
	e.h.counters.DeleteFailures++
	if e.retry.deleteFailures == 1 {
		e.h.log.Error("ADDRESS NOT REMOVED", "vip", p.prefix, "link", e.want.Link, "reason", err)
	}
	if e.setState(StateRemoving, "cannot be deleted", now) {
		e.h.notify()
	}
}

// deletable records that e has no failing deletion. It is called with mu held.
func (k *Keeper) deletable(e *entry, how string) {
	if e.retry.deleteFailures > 0 {
		e.h.log.Info(how, "vip", e.ip(), "link", e.want.Link, "failures", e.retry.deleteFailures)
	}
	e.retry.deleteFailures = 0
	e.retry.succeeded()
}

// removed records that the address at p is gone. It is called with mu held.
func (k *Keeper) removed(e *entry, p linkAddr, now time.Duration) {
	k.mirror.remove(p.link, p.prefix)
	e.h.counters.Removed++
	if !e.kernel.placed || e.kernel.at == p {
		k.loop.queue.drop(e)
	}
	if e.kernel.placed && e.kernel.at == p {
		e.kernel.placed, e.lost.missing = false, false
		e.announce.secondAt, e.announce.refreshAt, e.announce.echo.at = 0, 0, 0
	}
	e.h.log.Debug("address removed", "vip", p.prefix, "link", e.want.Link)
	// The next pass, which follows at once, sets the state.
}

// addAll arms, journals and adds the addresses of jobs in batches, and announces each address once
// as soon as its batch is in the kernel. start is the current time. It reports whether it stopped
// because Set was called.
//
// No address is added to a link that the guard is not attached to. The link may have been
// re-created, or become a bridge port, before the guard noticed. The attachment is checked before
// the first add and again after the last, because a link can be re-created with its old index.
func (k *Keeper) addAll(jobs []*job, start time.Duration, seq uint64) (stale bool) {
	if jobs = k.arm(jobs, start); len(jobs) == 0 {
		return false
	}
	bad, release := k.cfg.Guard.Hold(linksOf(jobs))
	defer release()
	if jobs = k.guarded(jobs, bad, start); len(jobs) == 0 {
		return false
	}
	if jobs = k.raise(jobs, start); len(jobs) == 0 {
		return false
	}
	defer func() { k.confirm(jobs) }()
	return k.addGuarded(jobs, start, seq)
}

// addGuarded is addAll for jobs that are armed and whose links are guarded.
func (k *Keeper) addGuarded(jobs []*job, start time.Duration, seq uint64) (stale bool) {
	// A full disk must not prevent a takeover. The address lifetime still removes what a crash
	// leaves behind.
	k.setErr("address journal", k.cfg.Journal.add(k.unmarkable(jobs)))

	// Notify and log only after the last address. Observers would otherwise compete with the
	// remaining adds for CPU time and the lock.
	var count tally
	changed := holdingsOf(jobs)
	defer func() {
		k.mu.Lock()
		for _, h := range changed {
			h.notify()
		}
		k.mu.Unlock()
		count.log("addresses added", k.now()-start)
	}()
	changes := make([]Change, 0, len(jobs))
	for size := newBatchSize(addBatch); len(jobs) > 0; {
		n := size.of(len(jobs))
		if k.interrupted(seq) {
			return true
		}
		began := k.now()
		batch := permitted(jobs[:n], began)
		jobs = jobs[n:]
		if n = len(batch); n == 0 {
			continue
		}
		changes = changes[:0]
		for _, j := range batch {
			c := Change{Kind: AddAddress, Link: j.target.link, Address: j.form}
			if j.step.adopt {
				c.Kind = RefreshAddress
			}
			j.unmarked = j.readd && k.cfg.Bequeathing != nil && k.cfg.Bequeathing()
			if j.unmarked {
				c.Address.Protocol = 0
			}
			changes = append(changes, c)
		}
		k.mu.Lock()
		k.adding, k.overtaken = true, false
		k.mu.Unlock()
		errs := k.cfg.Host.Change(changes)
		now := k.now()
		size.took(n, now-began)
		worked := 0
		k.mu.Lock()
		k.adding = false
		k.loop.reload = k.loop.reload || k.overtaken
		for i, j := range batch {
			if err := errorOf(errs, i); err != nil {
				k.addFailed(j, err, now)
				continue
			}
			if k.placed(j, now) {
				count.add(j.e.h)
			}
			worked++
		}
		k.mu.Unlock()
		if worked > 0 && k.sendDue(true, seq) {
			return true
		}
	}
	return false
}

// placed records that the job's address is in the kernel, and reports whether that is worth
// logging. It is called with mu held.
func (k *Keeper) placed(j *job, now time.Duration) (loud bool) {
	e := j.e
	burst, once := true, false
	reform := e.kernel.placed && e.kernel.at.link == j.target.link
	k.mirror.add(j.target.link, k.seen(j.form))
	e.kernel.placed, e.kernel.at, e.kernel.spec, e.kernel.form = true, j.target, e.want, j.form
	e.retry.succeeded()
	k.settleInherited(j)
	if reform {
		e.h.log.Info("address reconfigured because the interface's own addresses changed", "vip", j.form.Prefix, "link", e.want.Link)
		e.setState(StatePresent, e.lost.removals.why(), now)
		return true // the address never left, so it needs no announcement
	}
	e.h.counters.Added++
	if e.lost.missing {
		e.lost.missing = false
		e.lost.readded++
		e.lost.readdedAt = now
		e.h.counters.Readded++
		burst, once = e.lost.removals.announce(now)
		if burst {
			e.h.log.Warn("address put back", "vip", e.ip(), "link", e.want.Link, "reason", e.lost.why)
		}
	} else {
		e.h.log.Debug("address added", "vip", j.form.Prefix, "link", e.want.Link)
	}
	if k.cfg.Lifetime > 0 && e.h.lifeAt == 0 {
		e.h.lifeAt = now + k.cfg.Lifetime/3
	}
	e.setState(StatePresent, e.lost.removals.why(), now)
	switch {
	case burst:
		k.announce(e, now)
	case once:
		k.announceTimes(e, 1)
	}
	return burst
}

// seen returns one of our addresses as the Host lists it.
func (k *Keeper) seen(form KernelAddress) KernelAddress {
	return KernelAddress{Prefix: form.Prefix, Subnet: form.Subnet, Peer: form.Peer, Scope: form.Scope, Protocol: AddrProtocol}
}

// addFailed records a failed attempt to add an address. It is called with mu held.
func (k *Keeper) addFailed(j *job, err error, now time.Duration) {
	e := j.e
	if errors.Is(err, ErrExists) || errors.Is(err, ErrGone) {
		// The mirror is out of date, so reread it before deciding. The first such error is not a
		// failure.
		k.loop.reload = true
		if e.retry.lastErr == nil {
			e.retry.lastErr, e.retry.at = err, now
			return
		}
	}
	err = fmt.Errorf("add %s: %w", j.form.Prefix, err)
	e.h.counters.AddFailures++
	if e.retry.failed(err, now) {
		e.h.log.Error("address not added", "vip", j.form.Prefix, "link", e.want.Link, "reason", err)
	}
	if e.kernel.placed { // still present in its previous form
		e.setState(StatePresent, err.Error(), now)
		return
	}
	e.setState(StateFailed, err.Error(), now)
}

// refreshLifetimes renews the address lifetimes that are due, and those that soon will be. It
// reports whether it stopped because Set was called.
func (k *Keeper) refreshLifetimes(seq uint64) (stale bool) {
	now := k.now()
	k.loop.lifeAt = never
	var jobs []*job
	k.mu.Lock()
	for _, h := range k.holdings {
		if !h.refreshes() {
			continue
		}
		if now < h.lifeAt-k.cfg.Lifetime/6 {
			k.loop.lifeAt = min(k.loop.lifeAt, h.lifeAt)
			continue
		}
		n := len(jobs)
		jobs = slices.Grow(jobs, len(h.entries))
		for _, e := range h.entries {
			if e.kernel.placed && e.listed && (h.valid || e.isRetained()) {
				v, form := k.view(e, true)
				if v.put {
					jobs = append(jobs, &job{e: e, target: v.target, form: form, retained: v.retained})
				}
			}
		}
		if h.lifeAt = 0; len(jobs) > n {
			h.lifeAt = now + k.cfg.Lifetime/3
		}
	}
	k.mu.Unlock()
	if len(jobs) == 0 {
		return false
	}
	again := func(jobs []*job, at time.Duration) {
		for _, h := range holdingsOf(jobs) {
			h.lifeAt = min(h.lifeAt, at)
		}
	}
	all := holdingsOf(jobs)
	defer func() {
		for _, h := range all {
			k.loop.lifeAt = min(k.loop.lifeAt, h.lifeAt)
		}
	}()
	// A refresh also adds a missing address, so it needs the guard too.
	bad, release := k.cfg.Guard.Hold(linksOf(jobs))
	defer release()
	if len(bad) > 0 {
		jobs = slices.DeleteFunc(jobs, func(j *job) bool {
			if bad[j.target.link] == nil {
				return false
			}
			j.e.h.lifeAt = min(j.e.h.lifeAt, now+maxBackoff)
			return true
		})
	}
	put := jobs
	defer func() { k.confirm(put) }()
	var changes []Change
	for size := newBatchSize(addBatch); len(jobs) > 0; {
		n := size.of(len(jobs))
		if k.interrupted(seq) {
			again(jobs, now) // refresh the rest in the next pass
			return true
		}
		began := k.now()
		batch := permitted(jobs[:n], began)
		jobs = jobs[n:]
		if n = len(batch); n == 0 {
			continue
		}
		changes = changes[:0]
		for _, j := range batch {
			changes = append(changes, Change{Kind: RefreshAddress, Link: j.target.link, Address: j.form})
		}
		errs := k.cfg.Host.Change(changes)
		size.took(n, k.now()-began)
		k.mu.Lock()
		for i, j := range batch {
			k.refreshed(j, errorOf(errs, i), now)
		}
		k.mu.Unlock()
	}
	return false
}

// refreshed records the result of a lifetime refresh. It is called with mu held.
func (k *Keeper) refreshed(j *job, err error, now time.Duration) {
	if err == nil {
		j.e.retry.lastErr = nil
		return
	}
	j.e.h.lifeAt = min(j.e.h.lifeAt, now+maxBackoff)
	err = fmt.Errorf("refresh lifetime of %s: %w", j.form.Prefix, err)
	if j.e.retry.lastErr == nil {
		j.e.h.log.Error("address lifetime not refreshed", "vip", j.form.Prefix, "reason", err)
	}
	j.e.retry.lastErr = err
}
