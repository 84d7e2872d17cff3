package owner

import (
	"cmp"
	"slices"
	"time"
)

// frozenFor is the gap between two loop iterations that shows that the process was paused. The loop
// normally runs at least once a second.
const frozenFor = 2 * time.Second

// A reannouncer detects events after which the neighbours' caches may point at another node, so
// that the addresses must be announced again. The Keeper detects the loss of gates, links and
// addresses itself.
type reannouncer struct {
	checked     time.Duration
	unreachable []string
	low         bool
	// held is a reason that waits for quietAfterBurst.
	held string
}

// quietAfterBurst is how long a precautionary announcement waits after another one. A burst and the
// probes of a takeover use all of the 15 frames a second that switches with ARP inspection allow.
const quietAfterBurst = time.Second

// Announce announces the addresses at once, because another node may have answered for them. Any
// goroutine may call it.
func (o *Owner) Announce(reason string) {
	o.announcedAt.Store(int64(o.cfg.Now()))
	o.cfg.Keeper.Announce(reason)
}

// schedule takes a result of check. It returns the reason to announce now, or else how long a held
// reason still waits. announcedAt is the time of the last announcement.
func (d *reannouncer) schedule(reason string, now, announcedAt time.Duration) (due string, wait time.Duration) {
	d.held = cmp.Or(reason, d.held)
	wait = announcedAt + quietAfterBurst - now
	if d.held != "" && wait > 0 {
		return "", wait
	}
	due, d.held = d.held, ""
	return due, 0
}

// check returns the reason to announce again, or "". The owner calls it in each iteration. left is
// the remaining time of the lease.
func (d *reannouncer) check(now time.Duration, unreachable []string, left time.Duration) string {
	before := *d
	slices.Sort(unreachable)
	*d = reannouncer{checked: now, unreachable: unreachable, low: left < lowLease, held: before.held}
	switch {
	case before.checked != 0 && now-before.checked > frozenFor:
		return "this process was paused"
	case before.low && !d.low:
		return "the lease nearly expired"
	}
	for _, name := range before.unreachable {
		if !slices.Contains(unreachable, name) {
			return name + " is reachable again"
		}
	}
	return ""
}

// lowLease is the remaining lease time below which the lease counts as nearly expired.
const lowLease = 20 * time.Millisecond
