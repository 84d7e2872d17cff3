package outage

import (
	"context"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// A note is a clause that the reason of a move lacks.
type note struct {
	Of     state.Move `json:"of"`
	Clause string     `json:"clause"`
}

// missingIn takes another node's figure for the same delay for this one.
func (n note) missingIn(m state.Move) bool {
	for kind := range cause.Parse("; " + n.Clause).Delays {
		return cause.Parse(m.Reason).Delays[kind] == 0
	}
	return !strings.Contains(m.Reason, n.Clause)
}

// reaches reports whether a command can add the note. It can only change the last move to a node.
func (n note) reaches(s *state.State) bool {
	for _, m := range slices.Backward(s.Moves) {
		if !m.Loss && m.To == n.Of.To {
			return sameMove(m, n.Of) && n.missingIn(m) && len(m.Reason+"; "+n.Clause) <= state.MaxText
		}
	}
	return false
}

func (r *recorder) writeNote(ctx context.Context, t Group, n note) {
	if n.reaches(t.State) {
		r.write(ctx, t, state.Command{Note: &state.NoteCommand{Group: t.Name, To: n.Of.To, Note: n.Clause}})
	}
}

func (l *Log) notesOf(group string) []note {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.notes), func(n note) bool { return n.Of.Group != group })
}

// WithNotes adds to a move what this node knows, and what its entry lacks.
func (l *Log) WithNotes(m state.Move) state.Move {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.notes {
		if sameMove(m, n.Of) && n.missingIn(m) {
			m.Reason += "; " + n.Clause
		}
	}
	return m
}
