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

// A status is the present state of one tracker, whatever instances it has an
// effect on.
type status struct {
	known  bool
	ok     bool
	value  int // of a file
	detail string
	output string
	since  time.Time
	passed time.Time // as Term.LastPassed
	// stale says why there is no newer result, or is "".
	stale string
}

// links is the state of the interfaces; nil: not known yet.
type links map[string]linkStatus

type linkStatus struct {
	up    bool
	since time.Time
}

// status returns the state of the interface; one that is missing is down.
func (l links) status(name string) status {
	if l == nil {
		return status{}
	}
	st, exists := l[name]
	s := status{known: true, ok: st.up, since: st.since}
	switch {
	case !exists:
		s.detail = "does not exist"
	case st.up:
		s.detail = "is up"
	default:
		s.detail = "is down"
	}
	return s
}

// evaluate calculates the report of an instance from the states of scripts, trackers and
// interfaces. A script or tracker that has no entry has no result yet.
//
// The interface of the instance counts with weight 0 unless dont_track_primary,
// also where track_interface names it with a weight (observed with keepalived
// 2.2.7): an owner whose interface is down serves nobody.
func evaluate(in *config.Instance, scripts map[string]status, trackers map[tracker]status, ifs links) InstanceReport {
	r := InstanceReport{
		Name:         in.Name,
		Base:         in.Priority,
		NoPreempt:    in.NoPreempt,
		PreemptDelay: in.PreemptDelay,
	}
	add := func(kind, name string, weight int, reverse bool, s status) {
		r.Terms = append(r.Terms, Term{
			Kind: kind, Name: name, Weight: weight, Reverse: reverse, Value: s.value,
			Known: s.known, OK: s.ok, Detail: s.detail, Output: s.output, Since: s.since, LastPassed: s.passed, Stale: s.stale,
		})
	}
	own := in.Interface != "" && !in.DontTrackPrimary
	for _, t := range in.TrackInterfaces {
		if t.Name == in.Interface && t.Weight == 0 && !t.Reverse {
			own = false // already there
		}
	}
	if own {
		add(KindInterface, in.Interface, 0, false, ifs.status(in.Interface))
	}
	for _, t := range in.TrackInterfaces {
		add(KindInterface, t.Name, t.Weight, t.Reverse, ifs.status(t.Name))
	}
	for _, t := range in.TrackScripts {
		add(KindScript, t.Name, t.Weight, t.Reverse, scripts[t.Name])
	}
	for _, t := range in.TrackProcesses {
		add(KindProcess, t.Name, t.Weight, t.Reverse, trackers[tracker{KindProcess, t.Name}])
	}
	for _, t := range in.TrackFiles {
		add(KindFile, t.Name, t.Weight, t.Reverse, trackers[tracker{KindFile, t.Name}])
		if term := &r.Terms[len(r.Terms)-1]; t.Weight != 0 {
			term.OK = term.Known && term.product() >= 0
		}
	}
	r.finish()
	return r
}
