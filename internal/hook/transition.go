package hook

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Transition describes a subject's latest state change, with the details that tools for
// keepalived expect in its log and its files.
type Transition struct {
	Present
	Since time.Time // when the subject entered this state
	// Became and Left count how often the subject entered and left MASTER.
	Became, Left uint64
}

// transitions holds the latest transition of each subject.
type transitions struct {
	mu  sync.Mutex
	all map[Subject]Transition
}

// note records a subject's current state and reports whether the state changed.
func (t *transitions) note(now Present) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = make(map[Subject]Transition)
	}
	if now.Last {
		delete(t.all, now.Subject)
		return false
	}
	next := t.all[now.Subject]
	old := next.State
	next.Present = now
	if changed = now.State != old; changed {
		next.Since = time.Now()
		if now.State == Master {
			next.Became++
		}
		if old == Master {
			next.Left++
		}
	}
	t.all[now.Subject] = next
	return changed
}

// Transitions returns the latest transition of each instance, by name.
func (h *Hooks) Transitions() []Transition {
	h.transitions.mu.Lock()
	defer h.transitions.mu.Unlock()
	var out []Transition
	for _, t := range h.transitions.all {
		if t.Kind == Instance {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b Transition) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// entered logs a new state in keepalived's words.
func (h *Hooks) entered(now Present) {
	if now.Kind != Instance {
		return
	}
	attrs := []any{"priority", now.Priority, "reason", now.Reason}
	if text := now.announced(); text != "" {
		attrs = append(attrs, "announced", text)
	}
	h.Log.Info(fmt.Sprintf("(%s) Entering %s STATE", now.Name, now.State), attrs...)
	h.unsaid = true
}

// sayStates sends the state of all instances to the service manager, if any has changed.
func (h *Hooks) sayStates() {
	if !h.unsaid {
		return
	}
	h.unsaid = false
	var parts []string
	for _, t := range h.Transitions() {
		text := fmt.Sprintf("%s %s, priority %d", t.Name, t.State, t.Priority)
		if what := t.announced(); what != "" {
			text += ", announced " + what
		}
		parts = append(parts, text)
	}
	h.Say(strings.Join(parts, "; "))
}

// announced says which addresses a master has announced, and where.
func (p Present) announced() string {
	if p.State != Master || len(p.Addresses) == 0 {
		return ""
	}
	text := p.Addresses[0].Addr().String()
	if p.Link != "" {
		text += " on " + p.Link
	}
	if n := len(p.Addresses) - 1; n > 0 {
		text += fmt.Sprintf(" and %d more", n)
	}
	return text
}
