package policy

import (
	"slices"
	"time"
)

const (
	// handoverPause is the time between two hand-overs that fail, for a leader that serves everything.
	handoverPause = time.Second
	// firstPause is that of a leader whose clients get no answer meanwhile. It doubles up to handoverPause.
	firstPause = 50 * time.Millisecond
)

// Retries says when, and to whom, a hand-over is tried after one has failed. A leader that may not
// own asks one eligible node after the other, and pauses only when all have failed. The zero value
// knows of no failure.
type Retries struct {
	failed   []string // IDs of the nodes that have failed since the last pause
	failedAt time.Duration
	pause    time.Duration // the next one of a leader that does not serve everything
}

// A fitness is how much a leader can serve.
type fitness int

const (
	servesNothing fitness = iota
	servesPart            // an address or a service is down
	servesAll
)

func fitnessOf(nodes []Node) fitness {
	for _, n := range nodes {
		if ok, _ := Eligible(n); n.Self && ok && n.shortOf(Node{}).order() > 0 {
			return servesPart
		} else if n.Self && ok {
			return servesAll
		}
	}
	return servesNothing
}

// Fail notes that the hand-over to a node has failed. Failures of long before it began are forgotten.
func (r *Retries) Fail(began, now time.Duration, to string) {
	if r.pause == 0 || began-r.failedAt > 2*handoverPause {
		*r = Retries{pause: firstPause}
	}
	if r.failedAt = now; !slices.Contains(r.failed, to) {
		r.failed = append(r.failed, to)
	}
}

// Next takes a decision of [Step] to hand over, with the State that came with it and the same
// arguments, and returns the decision to act on. If that is not due yet, its NextCheck says when it
// is. answers tells whether the leader answers for the addresses now.
func (r *Retries) Next(d Decision, s State, now time.Duration, self string, owning, answers bool, nodes []Node) (_ Decision, due bool) {
	fit := fitnessOf(nodes)
	if d.Release { // a leader that waits for its target retries soon, and asks no other node
		fit = min(fit, servesPart)
	}
	return r.next(now, d, fit, answers, func(failed []string) Decision {
		var others []Node
		why := ""
		for _, n := range nodes {
			if slices.Contains(failed, n.ID) {
				why += "; the hand-over to " + n.Name + " failed"
			} else {
				others = append(others, n)
			}
		}
		_, d := Step(s, now, self, owning, others)
		d.Reason += why
		return d
	})
}

// next is Next. owns tells whether the leader owns; without is what is decided if some nodes are left out.
func (r *Retries) next(now time.Duration, d Decision, fit fitness, owns bool, without func(ids []string) Decision) (_ Decision, due bool) {
	if len(r.failed) == 0 {
		return d, true
	}
	since, pause := now-r.failedAt, handoverPause
	if fit == servesNothing && since < handoverPause {
		if !slices.Contains(r.failed, d.To) {
			return d, true
		}
		if owns { // it stops answering first, as each further attempt may take a timeout
			d.NextCheck = time.Millisecond
			return d, false
		}
		if other := without(r.failed); other.Transfer {
			return other, true
		}
	}
	if fit != servesAll {
		pause = r.pause
	}
	if since < pause {
		d.NextCheck = min(d.NextCheck, pause-since)
		return d, false
	}
	r.failed = nil
	if fit != servesAll {
		r.pause = min(2*r.pause, handoverPause)
	}
	return d, true
}
