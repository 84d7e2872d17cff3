package owner

import (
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
	quiet       quietSpell
}

// quietAfterTake is how long a new owner puts off further announcements. Its takeover has used most
// of the 15 frames a second that switches with ARP inspection allow.
const quietAfterTake = time.Second

// A quietSpell holds a reason to announce until an instant.
type quietSpell struct {
	until time.Duration
	held  string
}

// check returns the reason to announce again, or "". The owner calls it in each iteration. left is
// the remaining time of the lease.
func (d *reannouncer) check(now time.Duration, unreachable []string, left time.Duration) string {
	before := *d
	slices.Sort(unreachable)
	*d = reannouncer{checked: now, unreachable: unreachable, low: left < lowLease, quiet: before.quiet}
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
