package check

import (
	"context"
	"time"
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
