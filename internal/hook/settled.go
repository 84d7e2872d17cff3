package hook

import (
	"maps"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/script"
)

// A Reported is a state of a subject whose commands have all run.
type Reported struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	State State  `json:"state"`
	// Failures has the commands that have failed for good, by keyword.
	Failures map[string]script.Result `json:"failures,omitempty"`
}

// Settled returns what the next process of this node need not report again. ok is false while a command runs or is due.
func (h *Hooks) Settled() (all []Reported, ok bool) {
	if slices.ContainsFunc(h.record.runs(), func(run api.Hook) bool { return run.Running }) {
		return nil, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for s, f := range h.followers {
		f.mu.Lock()
		now, complete, failures := f.now, f.progress.complete, maps.Clone(f.progress.failures)
		f.mu.Unlock()
		switch {
		case now.State == Unknown:
		case !complete:
			return nil, false
		case !now.Last:
			all = append(all, Reported{s.Kind, s.Name, now.State, failures})
		}
	}
	return all, true
}

// InheritanceOf returns the Inheritance of a process that has returned these states from Settled.
func InheritanceOf(all []Reported) Inheritance {
	i := Inheritance{States: make(map[Subject]State), failures: make(map[Subject]map[string]script.Result), restarted: true}
	for _, r := range all {
		s := Subject{r.Kind, r.Name}
		i.States[s], i.failures[s] = r.State, r.Failures
	}
	return i
}
