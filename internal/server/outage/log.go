package outage

import (
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

const (
	// shortestOutage leaves out the moment between a failure and the move that it causes.
	shortestOutage = 500 * time.Millisecond
	// outageSlack is the difference up to which two nodes have seen the same outage. A longer pause separates two
	// outages, so a crash loop is one entry.
	outageSlack = 3 * time.Second
	// recordAfter is how long an outage must be over. A closed port is found only seconds after it has closed.
	recordAfter = 10 * time.Second
	// maxUnrecorded limits the entries of each kind that a node keeps while the history cannot be written.
	maxUnrecorded = 64
)

// Is reports whether an entry of the history is an outage. Like a loss of quorum, it has Loss set, so that older
// members store it and take it for no change of the owner.
func Is(m state.Move) bool { return m.Loss && cause.Of(m.Reason) == cause.Outage }

// An outage is a period in which the owner of a group did not serve its clients.
type outage struct {
	group, node, reason string
	from, until         time.Time
	// served is the time within the period in which the node did serve.
	served time.Duration
}

func (o outage) entry() state.Move {
	length := o.until.Sub(o.from)
	return state.Move{Group: o.group, From: o.node, At: o.from.Round(0), Loss: true, Reason: cause.Outage.Text() + o.reason, Gap: length, GapLeast: length - o.served}
}

func (o outage) recordedIn(history []state.Move) bool {
	return slices.ContainsFunc(history, func(m state.Move) bool {
		return Is(m) && m.From == o.node && m.At.Before(o.from.Add(outageSlack)) && m.At.Add(m.Gap+outageSlack).After(o.until)
	})
}

// A Log has what this node knows for the history, until the history has it.
type Log struct {
	mu    sync.Mutex
	all   []outage
	notes []note
	// moves are this node's takeovers. unplugged are those whose period has ended without a carrier.
	moves, unplugged []state.Move
	file             file
}

// add notes an outage, or extends a recent one of the same node.
func (l *Log) add(next outage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.all, func(o outage) bool {
		return o.group == next.group && o.node == next.node && o.goesOnAt(next.from)
	})
	if i < 0 {
		l.all = appendBounded(l.all, next)
		return
	}
	o := &l.all[i]
	if !o.notable() { // the cause is known a moment after the failure
		o.reason = next.reason
	}
	o.served += max(next.from.Sub(o.until), 0)
	if next.from.Before(o.from) {
		o.from = next.from
	}
	if next.until.After(o.until) {
		o.until = next.until
	}
}

// goesOnAt reports whether a failure at a time belongs to this outage. A moment that was no outage by itself
// must not become the beginning of a later one.
func (o outage) goesOnAt(at time.Time) bool {
	pause := at.Sub(o.until)
	return pause <= shortestOutage || pause <= outageSlack && o.notable()
}

func (o outage) notable() bool           { return o.until.Sub(o.from)-o.served >= shortestOutage }
func (o outage) over(now time.Time) bool { return now.Sub(o.until) >= recordAfter }

// Entries returns the outages that a group's history lacks so far.
func (l *Log) Entries(group string, history []state.Move) (entries []state.Move) {
	for _, o := range l.unrecorded(group, history, time.Now()) {
		entries = append(entries, o.entry())
	}
	return entries
}

// unrecorded returns the outages that a group's history lacks, and forgets the others once they are over.
func (l *Log) unrecorded(group string, history []state.Move, now time.Time) []outage {
	l.mu.Lock()
	defer l.mu.Unlock()
	needless := func(o outage) bool { return !o.notable() || o.recordedIn(history) }
	l.all = slices.DeleteFunc(l.all, func(o outage) bool { return o.group == group && o.over(now) && needless(o) })
	return slices.DeleteFunc(slices.Clone(l.all), func(o outage) bool { return o.group != group || needless(o) })
}
