package vip

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A virtual MAC address belongs to the current owner. So its link (Address.OnDemand) is up only
// while this node owns: it is set up under a valid gate before the first address is added, and set
// down after the last is removed. The guard silences the link after the lease regardless.

// raise sets up the on-demand links that jobs need, and returns the jobs whose link is ready.
func (k *Keeper) raise(jobs []*job, now time.Duration) []*job {
	if !slices.ContainsFunc(jobs, func(j *job) bool { return j.e.want.OnDemand }) {
		return jobs
	}
	failed := map[int]error{}
	for _, j := range jobs {
		link := j.target.link
		if _, known := failed[link]; known || !j.e.want.OnDemand || !j.e.h.gate.Valid(k.now()) {
			continue
		}
		failed[link] = k.raiseLink(link, j.e.want)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool {
		if !j.e.want.OnDemand {
			return false
		}
		err, tried := failed[j.target.link]
		if err != nil {
			k.addFailed(j, err, now)
		}
		return err != nil || !tried // without a valid gate it waits
	})
}

// raiseLink sets the link of a up, unless it already is.
func (k *Keeper) raiseLink(link int, a Address) error {
	again := k.loop.raised[link]
	k.mu.Lock()
	l, base := k.mirror.links[link], k.mirror.link(a.Base)
	up := again && l != nil && l.Up
	if l != nil && !up {
		// The link event may arrive before or after the first announcement, and must not cause a
		// second one. But if another program had set the link down, the event must trigger one.
		l.Up, l.Running = true, !again && (base == nil || base.Running)
	}
	k.mu.Unlock()
	if up {
		return nil
	}
	if err := k.cfg.Host.SetUp(link, true); err != nil {
		k.noteDown(link)
		return fmt.Errorf("set interface %s up: %w", a.Link, err)
	}
	k.loop.raised[link] = true
	return nil
}

// noteDown marks a link as down in the mirror, without waiting for the event.
func (k *Keeper) noteDown(link int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if l := k.mirror.links[link]; l != nil {
		l.Up, l.Running = false, false
	}
}

// switchLinks sets on-demand links down when they have no address left, and up again if another
// program has set them down. It returns when to try again, or never.
func (k *Keeper) switchLinks(now time.Duration) time.Duration {
	if len(k.loop.raised) == 0 {
		return never
	}
	used := map[int]Address{}
	owned := map[int]bool{} // under a valid gate
	k.mu.Lock()
	for _, h := range k.holdings {
		for _, e := range h.entries {
			link := e.kernel.at.link
			if !e.serves() {
				l := k.mirror.link(e.want.Link)
				if l == nil || !e.listed || !h.wanted.Own {
					continue
				}
				link = l.Index
			}
			used[link], owned[link] = e.want, owned[link] || h.valid
		}
	}
	var idle, off []int
	for link := range k.loop.raised {
		l := k.mirror.links[link]
		_, needed := used[link]
		switch {
		case l == nil:
			delete(k.loop.raised, link)
		case !needed:
			idle = append(idle, link)
		case !l.Up && owned[link]:
			off = append(off, link)
		}
	}
	k.mu.Unlock()
	var errs []error
	for _, link := range off {
		if err := k.raiseLink(link, used[link]); !errors.Is(err, ErrGone) { // the watcher reports a missing link
			errs = append(errs, err)
		}
	}
	for _, link := range idle {
		errs = append(errs, k.lowerLink(link))
	}
	err := errors.Join(errs...)
	k.setErr("switching interfaces with a virtual MAC", err)
	if err != nil {
		return now + maxBackoff
	}
	return never
}

func (k *Keeper) lowerLink(link int) error {
	if err := k.cfg.Host.SetUp(link, false); err != nil && !errors.Is(err, ErrGone) {
		return fmt.Errorf("set interface %d down: %w", link, err)
	}
	delete(k.loop.raised, link)
	k.noteDown(link)
	return nil
}
