package outage

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
)

// This file takes an outage's beginning and end from the owner's own times. A poll finds both late.

// relayedWithin is how late a standby can get the owner's report.
const relayedWithin = time.Second

// ownTimes are what a node says about its services in a group, on this node's clock.
type ownTimes struct {
	// down is since when a service has been down, and up since when none has. One of them is zero.
	down, up time.Time
	// lag is how late this node can learn of a change.
	lag time.Duration
}

func (r *recorder) timesOf(name string, t Group, reports map[string]health.Seen) (times ownTimes) {
	node, _ := r.Cluster().NodeByName(name)
	h := reports[node.ID]
	times.lag = 2 * outagePoll
	if node.ID != r.Self {
		times.lag += relayedWithin
	}
	for _, s := range h.In(t.ID).Services {
		since := s.Since.Add(reports[r.Self].Offset - h.Offset)
		if s.State == api.ServiceDown && (times.down.IsZero() || since.Before(times.down)) {
			times.down = since
		}
		if since.After(times.up) {
			times.up = since
		}
	}
	if !times.down.IsZero() {
		times.up = time.Time{}
	}
	return times
}

// recent returns a time with the monotonic reading of now, if this node can have learned of it only now.
func (o ownTimes) recent(at, now time.Time) (_ time.Time, ok bool) {
	age := now.Sub(at)
	return now.Add(-age), age >= 0 && age <= o.lag
}

// beginning returns when an outage began that this node has just found. An owner that has taken over without its
// service has not served at all. An older time says nothing, because a VRRP peer or the previous owner may have served since.
func (o ownTimes) beginning(now time.Time, owner string, t Group) time.Time {
	began := o.down
	if t.Last.To == owner && t.Last.At.After(began) {
		began = t.Last.At
	}
	if at, ok := o.recent(began, now); ok {
		return at
	}
	return now
}

// end returns when an outage of a node ended that this node no longer finds: when its services returned, or when it
// stopped owning.
func (o ownTimes) end(now time.Time, node string, t Group) (_ time.Time, known bool) {
	if at, ok := o.recent(o.up, now); ok {
		return at, true
	}
	if t.Last.To == node {
		return time.Time{}, false
	}
	return o.recent(t.Last.At.Add(-t.Last.Gap), now)
}

func (r *recorder) group(name string) (t Group) {
	all := r.Groups()
	if i := slices.IndexFunc(all, func(t Group) bool { return t.Name == name }); i >= 0 {
		t = all[i]
	}
	return t
}

// end corrects the end of a node's newest outage.
func (l *Log) end(group, node string, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, o := range slices.Backward(l.all) {
		if o.group == group && o.node == node {
			if at.After(o.from.Add(o.served)) {
				l.all[i].until = at
			}
			return
		}
	}
}
