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

func (t *transitions) rename(from, to Subject) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last, ok := t.all[from]; ok {
		last.Subject = to
		t.all[to] = last
		delete(t.all, from)
	}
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

// An Event is a state change of a subject, or another event that keepalived reports, such as a
// priority change.
type Event struct {
	Subject
	What     string
	Priority int
}

// Events that are not states.
const (
	lowerPriority  = "MASTER_RX_LOWER_PRI"
	priorityChange = "_PRIORITY" // after MASTER or BACKUP
)

// Line is what keepalived 2.2.7 writes to a FIFO.
func (e Event) Line() string {
	return fmt.Sprintf("%s \"%s\" %s %d\n", e.Kind, e.Name, e.What, e.Priority)
}

// Words returns the arguments that are appended to the notify command.
func (e Event) Words() []string { return []string{e.Kind, e.Name, e.What, fmt.Sprint(e.Priority)} }

// between returns the events that lead from one state of a subject to the next.
func between(old, now Present) []Event {
	event := func(what string) []Event { return []Event{{now.Subject, what, now.Priority}} }
	switch {
	case now.State == Unknown:
		return nil
	case now.State != old.State, now.State == Master && now.Ownership != old.Ownership:
		return event(string(now.State))
	}
	var out []Event
	if now.Hooks.Priorities && now.Priority != old.Priority && now.State != Fault {
		out = event(string(now.State) + priorityChange)
	}
	if now.State == Master && now.Lower > old.Lower {
		out = append(out, event(lowerPriority)...)
	}
	return out
}
