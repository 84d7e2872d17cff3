package vrrpnet

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// apply performs the machine's actions. It handles BecomeBackup first, whatever the order: this
// node must have stopped answering before an advertisement says so.
func (r *Router) apply(actions []vrrpcompat.Action) {
	for _, a := range actions {
		if a, ok := a.(vrrpcompat.BecomeBackup); ok {
			r.becomeBackup(a.Reason)
		}
	}
	for _, a := range actions {
		switch a := a.(type) {
		case vrrpcompat.SendAdvertisement:
			r.advertise(a.Priority)
		case vrrpcompat.BecomeMaster:
			r.becomeMaster(a.Reason)
		case vrrpcompat.Announce:
			r.stat.Announcements++
			r.notify()
		}
	}
}

func (r *Router) becomeMaster(reason string) {
	r.stat.Masters++
	r.enter(reason)
}

func (r *Router) becomeBackup(reason string) {
	r.stat.Until = 0
	r.sink.Backup(reason)
	r.enter(reason)
}

// enter notes the state that the machine is in now.
func (r *Router) enter(reason string) {
	from, to := r.stat.State, r.m.State()
	r.stat.Reason = reason
	if from == to {
		return
	}
	r.stat.State, r.stat.Since = to, boottime.Now()
	r.say(slog.LevelInfo, "VRRP state changed", "from", from.String(), "to", to.String(), "priority", r.m.Priority(), "reason", reason)
	r.notify()
}

// advertise sends an advertisement now.
func (r *Router) advertise(priority uint8) {
	if r.conn == nil {
		return // no socket
	}
	// Read the clock before sending, so that receivers start their timers later.
	now := boottime.Now()
	a := advertisement(r.expect, priority)
	a.Sequence = r.sequence.Next(&r.expect.HMAC, time.Now())
	sent, err := r.conn.Send(a, r.expect.Checksum, r.expect.HMAC)
	r.stat.Sent += uint64(sent)
	if err != nil {
		failed := len(r.conn.Destinations()) - sent
		r.stat.NotSent += uint64(failed)
		if errors.Is(err, ErrQueueFull) {
			r.stat.QueueFull += uint64(failed)
		}
		if r.stat.SendError == nil {
			r.say(slog.LevelWarn, "VRRP advertisement not sent", "error", err)
		}
		r.poke(r.recheck) // the interface may be another one
	}
	r.stat.SendError = err
	if sent == 0 && err != nil {
		return
	}
	r.lastSent = sentAdvert{at: now, priority: priority, ok: true}
	if r.m.State() == vrrpcompat.Master && priority != vrrpcompat.PriorityLeaving {
		r.stat.Until = now + time.Duration(r.machine.DownTimerAdverts)*r.machine.Interval
		r.sink.Renew(r.stat.Until)
	}
}

// maxBatch limits the packets handled before the timer runs. It exceeds the socket's queue, so all
// waiting packets are handled.
const maxBatch = 1024

// receiveAll handles all waiting packets and then performs the resulting actions once. After a
// pause of this process a hundred advertisements may be waiting, and only the last needs an answer.
// Only the loss of mastership is applied immediately.
func (r *Router) receiveAll() {
	var pending []vrrpcompat.Action
	for range maxBatch {
		if r.conn == nil {
			return
		}
		d, ok, err := r.conn.next()
		if err != nil {
			r.poke(r.recheck)
		}
		if err != nil || !ok {
			break
		}
		now := boottime.Now()
		if a, ok := r.check(now, d); ok {
			before := r.outlook()
			actions := r.m.Receive(now, a, d.Source)
			if a.Priority != vrrpcompat.PriorityLeaving {
				r.stat.LastHeard = Speaker{Addr: d.Source.WithZone(""), Priority: a.Priority, Interval: a.Interval, HeardAt: now}
			} else {
				r.stat.LastResigned = now
			}
			if after := r.outlook(); after != before {
				r.notify()
			}
			pending = coalesce(pending, r.lose(actions))
		}
	}
	r.apply(pending)
}

// lose applies a loss of mastership at once. It returns all actions, so that coalesce can discard
// those from before the loss.
func (r *Router) lose(actions []vrrpcompat.Action) []vrrpcompat.Action {
	for _, a := range actions {
		if a, ok := a.(vrrpcompat.BecomeBackup); ok {
			r.becomeBackup(a.Reason)
		}
	}
	return actions
}

// coalesce appends next to the pending actions, without duplicates. A loss of mastership discards
// the earlier actions; lose has already applied the loss itself.
func coalesce(pending, next []vrrpcompat.Action) []vrrpcompat.Action {
	isLoss := func(a vrrpcompat.Action) bool { _, ok := a.(vrrpcompat.BecomeBackup); return ok }
	if slices.ContainsFunc(next, isLoss) {
		pending = nil
	}
	for _, a := range next {
		if !isLoss(a) && !slices.Contains(pending, a) {
			pending = append(pending, a)
		}
	}
	return pending
}

// An outlook is the part of a router's view of its peers whose changes Changed signals.
type outlook struct {
	master  Speaker
	willing bool
}

func (r *Router) outlook() outlook {
	addr, priority, interval, _, _ := r.m.Master()
	return outlook{Speaker{Addr: addr, Priority: priority, Interval: interval}, r.m.Willing(boottime.Now())}
}

// check validates and counts a packet, and records any problem. ok is true if the machine should
// receive it.
func (r *Router) check(now time.Duration, d vrrpcompat.Datagram) (a vrrpcompat.Advertisement, ok bool) {
	a, drop := r.expect.Check(d)
	if drop == vrrpcompat.DropNone && a.Sequence != 0 {
		drop = r.sequence.Admit(&r.expect.HMAC, time.Now(), d.Source, a.Sequence)
	}
	if drop != vrrpcompat.DropNone {
		r.counters.Count(drop)
		switch drop {
		case vrrpcompat.DropAddressOwner:
			return a, false // expected, so not worth a note
		case vrrpcompat.DropOwn:
			r.note(now, Note{Reason: r.own(now, d), Sender: d.Source, Dropped: true})
		default:
			r.note(now, Note{Reason: drop.String(), Sender: d.Source, Detail: detail(d, drop), Dropped: true})
		}
		return a, false
	}
	differences := r.expect.Mismatches(a)
	r.counters.Count(drop, differences...)
	for _, m := range differences {
		r.note(now, Note{Reason: m.String(), Sender: d.Source, Detail: mismatchDetail(a, m)})
	}
	return a, true
}

// loopTime is how long an advertisement may take to come back.
const loopTime = 20 * time.Millisecond

// own distinguishes our own advertisement, looped back by the network, from that of another router
// with our address. If that router advertises at the same moment with the same priority, it is
// detected only once the clocks have drifted.
func (r *Router) own(now time.Duration, d vrrpcompat.Datagram) string {
	if r.lastSent.ok && now-r.lastSent.at < loopTime && len(d.Payload) > 2 && d.Payload[2] == r.lastSent.priority {
		return ReasonLooped
	}
	return ReasonSameAddress
}

func (r *Router) note(now time.Duration, n Note) {
	if !r.notes.add(now, n) {
		return
	}
	r.say(slog.LevelWarn, "unexpected VRRP packet", "reason", n.Reason, "sender", n.Sender.String(), "detail", n.Detail, "dropped", n.Dropped)
	r.notify()
}
