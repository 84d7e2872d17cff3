package vip

import (
	"errors"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// busyPause is the delay before a frame is retried after the transmit queue was full.
const busyPause = time.Millisecond

// busyMax is how long a full transmit queue is tolerated before it counts as a failure.
const busyMax = time.Second

// burstsApart is the time after a burst in which a further one is a single frame. A peer's return
// gives several reasons to announce, and switches with ARP inspection disable a port above 15 frames a second.
const burstsApart = time.Second

// schedule returns the announcement schedule of e. It is called with mu held.
func (k *Keeper) schedule(e *entry) Schedule {
	for _, s := range []Schedule{e.want.Schedule, e.h.wanted.Schedule} {
		if s != (Schedule{}) {
			return s
		}
	}
	return DefaultSchedule()
}

// echoes are the times after a burst at which one more announcement is sent, as long as no traffic
// has been seen on the link. A switch port that is not forwarding yet drops the burst. With default
// settings it forwards after 30 s at the latest.
var echoes = [...]time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second, 32 * time.Second}

// reclaims precede the echoes on the virtual MAC address of a VRRP router. The previous master sends
// from that address until it has removed its addresses, if only to answer the burst, and each such
// frame turns the switch back to it. So a reclaim is an ARP reply, which no machine answers.
var reclaims = [...]time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond}

// firstEcho returns the index of the first echo of a burst. The reclaims have the negative ones.
func firstEcho(a Address) int {
	if a.Base != "" && !a.OnDemand {
		return -len(reclaims)
	}
	return 0
}

// scheduleEcho sets the time of the echo with index i. It is called with mu held.
func (k *Keeper) scheduleEcho(e *entry, i int) {
	e.announce.echo.index, e.announce.echo.at = i, 0
	if i < 0 {
		e.announce.echo.at = e.announce.echo.from + reclaims[len(reclaims)+i]
	} else if i < len(echoes) && k.cfg.Traffic != nil && !k.cfg.Traffic.Heard(e.kernel.at.link) {
		e.announce.echo.at = e.announce.echo.from + echoes[i]
	}
}

// A burst is repeat announcements of each address, sent again after delay unless that is 0.
type burst struct {
	repeat int
	delay  time.Duration
}

// announce starts a burst of e as its schedule says. It is called with mu held.
func (k *Keeper) announce(e *entry, now time.Duration) {
	s := k.schedule(e)
	k.start(e, now, burst{s.Repeat, s.Delay})
}

// start starts a burst of e. It is called with mu held.
func (k *Keeper) start(e *entry, now time.Duration, b burst) {
	e.announce.burst, e.announce.echo.from, e.announce.byReply = b, now, false
	k.scheduleEcho(e, firstEcho(e.want))
	k.send(e, now)
	if b.delay > 0 {
		e.announce.secondAt = now + b.delay
	}
}

// send queues the announcements of the latest burst of e. It is called with mu held.
func (k *Keeper) send(e *entry, now time.Duration) {
	repeat := e.announce.burst.repeat
	if e.announce.fullAt != 0 && now-e.announce.fullAt < burstsApart {
		repeat = min(repeat, 1)
	} else {
		e.announce.fullAt = now
	}
	if repeat > 1 && k.cfg.Crowding != nil {
		repeat = max(repeat-k.cfg.Crowding(), 1)
	}
	k.announceTimes(e, repeat)
	e.announce.secondAt, e.announce.refreshAt = 0, 0
	if s := k.schedule(e); s.Refresh > 0 {
		e.announce.refreshAt = now + s.Refresh
	}
}

// announceTimes queues n announcements of e. It is called with mu held.
func (k *Keeper) announceTimes(e *entry, n int) {
	l := k.mirror.links[e.kernel.at.link]
	if l == nil || !l.announceable() || k.schedule(e).Quiet {
		return
	}
	if !l.Running {
		// A burst follows as soon as the link is running.
		e.announce.result.err = errors.New("interface " + l.Name + " is down")
		return
	}
	k.loop.queue.start(laneOf(e.kernel.at.link, e.ip()), e, n, k.schedule(e).gap(e.ip()))
}

// sendDue sends the announcements that are due; with freshOnly, only the first of each address. It
// checks the wanted state and the gate before each frame. It reports whether it stopped because Set
// was called.
func (k *Keeper) sendDue(freshOnly bool, seq uint64) (stale bool) {
	q := k.loop.queue
	for {
		if k.interrupted(seq) {
			return true
		}
		now := k.now()
		e, ok := q.next(now, freshOnly)
		if !ok {
			return false
		}
		k.mu.Lock()
		l := k.mirror.links[e.kernel.at.link]
		var link Link
		if l != nil {
			link = l.Link
		}
		gap := k.schedule(e).gap(e.ip())
		placed, byReply := e.serves(), e.announce.byReply
		k.mu.Unlock()
		if !placed || l == nil {
			q.drop(e)
			continue
		}
		if !e.h.gate.Valid(k.now()) {
			q.drop(e)
			continue
		}
		err := k.announceOnce(link, e.ip(), byReply)
		if errors.Is(err, ErrBusy) && !k.busyTooLong(e, now) {
			q.pause(laneOf(e.kernel.at.link, e.ip()), e, gap, now+busyPause)
			continue
		}
		k.mu.Lock()
		k.announced(e, err, now)
		k.mu.Unlock()
	}
}

// A replier is an Announcer that can also send gratuitous ARP as a reply. Some devices heed only one
// form. The forms alternate, so that a burst has no more frames than switches with ARP inspection allow.
type replier interface {
	announceByReply(link Link, addr netip.Addr) error
}

func (k *Keeper) announceOnce(link Link, addr netip.Addr, byReply bool) error {
	if r, ok := k.cfg.Announcer.(replier); ok && byReply {
		return r.announceByReply(link, addr)
	}
	return k.cfg.Announcer.Announce(link, addr)
}

// defendInterval is the minimum time between two announcements that answer an address conflict (RFC
// 5227 2.4 c, DEFEND_INTERVAL).
const defendInterval = 10 * time.Second

// Serves reports whether this node serves addr on the link with that index now: the address is
// owned, is up on that link, and its gate is valid.
func (k *Keeper) Serves(link int, addr netip.Addr) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.serving(link, addr)
	return e != nil && e.h.gate.Valid(k.now())
}

// serving is called with mu held.
func (k *Keeper) serving(link int, addr netip.Addr) *entry {
	if k.mirror == nil {
		return nil
	}
	l := k.mirror.links[link]
	if l == nil {
		return nil
	}
	for e := k.byAddr[addrOn(addr, l.Name)]; e != nil; e = e.next {
		if e.h.wanted.Own && e.want.Link == l.Name && e.serves() && e.kernel.at.link == link {
			return e
		}
	}
	return nil
}

// Defend answers another machine's claim of a served address with one announcement. It sends at
// most one per address every 10 s, however many claims arrive. It never blocks.
func (k *Keeper) Defend(link int, addr netip.Addr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.serving(link, addr)
	if e == nil || e.defence.dueAt > 0 {
		return
	}
	e.defence.dueAt = k.now()
	if e.defence.count > 0 {
		e.defence.dueAt = max(e.defence.dueAt, e.defence.lastAt+defendInterval)
	}
	k.wake()
}

// A failed announcement is retried with a new burst after announceRetry. The delay doubles up to
// announceRetryMax. Changed is signalled when announceFailLimit consecutive attempts have failed,
// and again on recovery.
const (
	announceRetry     = 100 * time.Millisecond
	announceRetryMax  = 5 * time.Second
	announceFailLimit = 3
)

// announceAgain records a failed announcement and schedules the next burst. The frames of one burst
// count as one failure. It is called with mu held.
func (k *Keeper) announceAgain(e *entry, now time.Duration) {
	if e.announce.result.failures > 0 && now-e.announce.result.failedAt < announceRetry/2 {
		return
	}
	e.announce.result.failures++
	e.announce.result.failedAt = now
	at := now + backoff.Nth(e.announce.result.failures, announceRetry, announceRetryMax)
	if e.announce.fullAt = 0; e.announce.secondAt == 0 || at < e.announce.secondAt {
		e.announce.secondAt = at
	}
	k.loop.announceAt = min(k.loop.announceAt, e.announce.secondAt)
	if e.announce.result.failures == announceFailLimit {
		e.h.notify()
	}
}

// busyTooLong reports whether the transmit queue has refused e for so long that it is probably not
// just full. A drop by tc or nftables looks the same to a packet socket.
func (k *Keeper) busyTooLong(e *entry, now time.Duration) bool {
	if e.announce.result.busySince == 0 {
		e.announce.result.busySince = now
	}
	return now-e.announce.result.busySince >= busyMax
}

// announced records the result of one announcement. A failed frame is not resent; a new burst is
// scheduled instead. It is called with mu held.
func (k *Keeper) announced(e *entry, err error, now time.Duration) {
	if err != nil {
		e.h.counters.AnnounceErrors++
		if e.announce.result.err == nil || e.announce.result.err.Error() != err.Error() {
			e.h.log.Warn("address not announced", "vip", e.ip(), "link", e.want.Link, "reason", err)
		}
		e.announce.result.err = err
		k.announceAgain(e, now)
		return
	}
	if e.announce.result.failures >= announceFailLimit {
		e.h.notify()
	}
	e.announce.result.err, e.announce.result.failures, e.announce.result.busySince = nil, 0, 0
	e.announce.result.sent++
	e.announce.byReply = !e.announce.byReply
	e.announce.result.sentAt = now
	if e.ip().Is4() {
		e.h.counters.Announced4++
	} else {
		e.h.counters.Announced6++
	}
}
