package check

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// A LinkSource knows which interfaces exist and are up.
type LinkSource interface {
	// Watch calls report with the state of all interfaces by name (true: up) soon
	// after the start, and again after each change, until ctx ends; then it
	// returns nil. It does not call report again after it has returned, and never
	// from two goroutines. It keeps no reference to the map. An error means that
	// it cannot go on; the last state may be out of date from then on.
	Watch(ctx context.Context, report func(up map[string]bool)) error
}

// update returns a copy of the links with the states in up, and the names of the interfaces that
// appeared, disappeared or changed.
func (l links) update(up map[string]bool, now time.Time) (links, []string) {
	next := make(links, len(up))
	var changed []string
	for name, u := range up {
		old, existed := l[name]
		if existed && old.up == u {
			next[name] = old
			continue
		}
		next[name] = linkStatus{up: u, since: now}
		changed = append(changed, name)
	}
	for name := range l {
		if _, exists := up[name]; !exists {
			changed = append(changed, name)
		}
	}
	return next, changed
}

// A debouncer delays a change of interface state until the new state has lasted for its delay. The
// zero value has seen no interfaces.
type debouncer struct {
	raw    map[string]bool      // latest reported state; true means up
	stable map[string]bool      // debounced state
	since  map[string]time.Time // when the raw state began to differ from the debounced state
}

// record stores the current state of all interfaces.
func (d *debouncer) record(up map[string]bool) { d.raw = up }

// settle returns the debounced states, and the time at which to call it again if nothing changes
// (zero for never). An interface appears and disappears at once, but a new interface is down until
// it has been up for its delay. The very first states apply at once.
func (d *debouncer) settle(now time.Time, delays []config.InterfaceDelay) (up map[string]bool, next time.Time) {
	up, since := make(map[string]bool, len(d.raw)), make(map[string]time.Time)
	for name, is := range d.raw {
		up[name] = is
		if d.stable == nil || d.stable[name] == is {
			continue
		}
		left, waits := d.since[name]
		if !waits {
			left = now
		}
		if due := left.Add(delayOf(delays, name, is)); now.Before(due) {
			up[name], since[name] = !is, left
			if next.IsZero() || due.Before(next) {
				next = due
			}
		}
	}
	d.stable, d.since = up, since
	return up, next
}

// delayOf is how long an interface must have been up, or down, until that counts.
func delayOf(delays []config.InterfaceDelay, name string, up bool) time.Duration {
	for _, d := range delays {
		switch {
		case d.Name != name:
		case up:
			return d.Up
		default:
			return d.Down
		}
	}
	return 0
}
