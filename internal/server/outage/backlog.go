package outage

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// This file brings into the history what a node could not commit when it happened: its takeovers, and notes on moves.

// offerAgain is the pause between two offers. A leader of 1.1.0 ignores them.
const offerAgain = 5 * time.Second

// Add implements owner.Backlog.
func (l *Log) Add(m state.Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if indexOf(m, l.moves) < 0 {
		l.moves = appendBounded(l.moves, m)
		l.save(time.Now())
	}
}

// Last implements owner.Backlog.
func (l *Log) Last(group string) (state.Move, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return (&state.State{Moves: l.moves}).LastMove(group)
}

// LostCarrier implements owner.Backlog.
func (l *Log) LostCarrier(began state.Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unplugged = appendBounded(l.unplugged, began)
	l.save(time.Now())
}

func appendBounded[T any](all []T, next T) []T {
	return append(all[max(len(all)+1-maxUnrecorded, 0):], next)
}

// indexOf finds a takeover in a history, or returns -1. Below feature level 7, a commit replaces the entry's time.
func indexOf(m state.Move, history []state.Move) int {
	return slices.IndexFunc(history, func(h state.Move) bool {
		if h.Group != m.Group || h.To != m.To || IsVRRP(h) {
			return false
		}
		restamped := h.Term == m.Term && h.Gap == m.Gap && h.At.Sub(m.At).Abs() < recordWithin
		return h.At.Equal(m.At) || restamped && cause.Of(m.Reason) != cause.StandIn
	})
}

// Completed returns a group's history with the takeovers and notes that only this node has, and with each takeover in its place.
func (l *Log) Completed(group string, history []state.Move) []state.Move {
	all := merge(history, l.movesOf(group))
	for i, m := range all {
		all[i] = l.WithNotes(m)
	}
	return all
}

func (l *Log) movesOf(group string) []state.Move {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.moves), func(m state.Move) bool { return m.Group != group })
}

// prune forgets what a group's history has, and reports whether anything is left to do.
func (l *Log) prune(t Group) (pending bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moves = slices.DeleteFunc(l.moves, func(m state.Move) bool { return m.Group == t.Name && indexOf(m, t.State.Moves) >= 0 })
	l.notes = slices.DeleteFunc(l.notes, func(n note) bool {
		if n.Of.Group != t.Name {
			return false
		}
		i := indexOf(n.Of, t.State.Moves)
		return i >= 0 && !n.missingIn(t.State.Moves[i])
	})
	ofGroup := func(m state.Move) bool { return m.Group == t.Name }
	writable := func(n note) bool { return ofGroup(n.Of) && n.reaches(t.State) }
	return slices.ContainsFunc(l.moves, ofGroup) || slices.ContainsFunc(l.unplugged, ofGroup) || slices.ContainsFunc(l.notes, writable)
}

// blameCarrier turns each lost carrier into a note on the takeover that has followed it, unless that has a cause of its own.
func (l *Log) blameCarrier(t Group, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unplugged = slices.DeleteFunc(l.unplugged, func(began state.Move) bool {
		if began.Group != t.Name {
			return false
		}
		history := merge(t.State.Moves, slices.DeleteFunc(slices.Clone(l.moves), func(m state.Move) bool { return m.Group != t.Name }))
		i := indexOf(began, history)
		if i < 0 {
			return now.Sub(began.At) > explainWithin
		}
		for _, next := range history[i+1:] {
			if next.Loss {
				continue
			}
			if next.To != "" && cause.Of(next.Reason).BySilence() {
				l.notes = appendBounded(l.notes, note{next, cause.LostCarrier(began.To)})
			}
			return true
		}
		return false
	})
}

func (l *Log) drop(m state.Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moves = slices.DeleteFunc(l.moves, func(other state.Move) bool { return sameMove(m, other) })
}

// A calm is a time in which a group has had the same leader and the same owner.
type calm struct {
	leader, owner  string // node IDs
	since, offered time.Time
}

func ownerIn(t Group, reports map[string]health.Seen, self string) string {
	for id, h := range reports {
		if fresh := h.Age <= policy.MaxReportAge || id == self; fresh && h.In(t.ID).Owning {
			return id
		}
	}
	return ""
}

// recordBacklog writes or offers a group's backlog, and reports whether this node has to come back to it.
// It first waits for a calm, in which the present owner writes its own entry.
func (r *recorder) recordBacklog(ctx context.Context, t Group, reports map[string]health.Seen) (pending bool) {
	now, c := time.Now(), r.calms[t.ID]
	defer func() { r.calms[t.ID] = c }()
	if !r.outages.prune(t) {
		c = calm{}
		return false
	}
	owner := ownerIn(t, reports, r.Self)
	if c.since.IsZero() || c.leader != t.Leader || c.owner != owner {
		c = calm{leader: t.Leader, owner: owner, since: now}
	}
	lasted := now.Sub(c.since)
	if othersHaveOffered := t.Leader != "" && lasted > 2*offerAfter; othersHaveOffered || t.StandIn && t.Leader == "" {
		r.outages.blameCarrier(t, now)
	}
	notes := slices.DeleteFunc(r.outages.notesOf(t.Name), func(n note) bool { return !n.reaches(t.State) })
	if t.Leading {
		for _, n := range notes {
			r.writeNote(ctx, t, n)
		}
		notes = nil
	}
	if t.Leader == "" || lasted < offerAfter || now.Sub(c.offered) < offerAgain {
		return true
	}
	var offers []Offer
	for _, m := range r.outages.movesOf(t.Name) {
		switch {
		case t.Awaits(m):
		case owner != "" && owner != r.Self && wasRival(m, t.State):
			r.outages.drop(m)
		default:
			offers = append(offers, Offer{Group: t.Name, Move: new(r.outages.WithNotes(m))})
		}
	}
	for _, n := range notes {
		if self := r.Cluster().Nodes[r.Self].Name; n.Of.To == self || n.Of.From == self {
			offers = append(offers, Offer{Group: t.Name, Move: &n.Of, Note: n.Clause})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	for _, o := range offers {
		c.offered = now
		if t.Leading {
			r.Accept(ctx, o, r.log)
		} else if err := r.Offer(ctx, t.Leader, o); err != nil {
			r.log.Debug("cannot offer an entry of the history", "group", t.Name, "error", err)
		}
	}
	return true
}

// wasRival reports whether a stand-in has served beside an owner that never stopped. Nothing has moved then,
// and the entry about the nodes' time apart says the rest.
func wasRival(m state.Move, s *state.State) bool {
	last, _ := s.LastMove(m.Group)
	return cause.Of(m.Reason) == cause.StandIn && last.At.Before(m.At)
}

// writeLate records a takeover after its time. It waits while that time is in this node's future: the commit
// would change the time, and the sender would then not find its entry.
func (r *recorder) writeLate(ctx context.Context, t Group, m state.Move) {
	if m.To == "" || m.At.IsZero() || m.At.After(time.Now()) || indexOf(m, t.State.Moves) >= 0 {
		return
	}
	m.Group, m.Loss = t.Name, true
	r.write(ctx, t, state.Command{Move: &m})
}
