package identity

import "maps"

// A Run carries only the start position of the default group, because it must fit into a
// certificate. For the other groups, members tell a process what its predecessors acknowledged, and
// the process compares that with what it found on its disk.

// Positions are a node's positions in ownership groups, by group ID.
type Positions map[string]Position

// raise merges q into p, which may be nil, and returns the result.
func (p Positions) raise(q Positions) Positions {
	for group, at := range q {
		if p == nil {
			p = make(Positions)
		}
		if at.Sane() {
			p[group] = p[group].or(at)
		}
	}
	return p
}

// Lacks reports whether a node at p lacks something that it has acknowledged. Groups that p does
// not have are ignored: they have ended, or the default group's log was rolled back too.
func (p Positions) Lacks(acknowledged Positions) bool {
	for group, at := range p {
		if at.behind(acknowledged[group]) {
			return true
		}
	}
	return false
}

// AcknowledgedIn is Acknowledged for ownership groups.
func (h *Incarnations) AcknowledgedIn(id, boot string, p Positions) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.ids[id]
	if v == nil {
		return
	}
	if boot == "" {
		boot = v.only()
	}
	if r := v.find(boot); r != nil {
		r.groups = r.groups.raise(p)
	}
}

// Before returns what the runs that boot has replaced acknowledged in ownership groups.
func (h *Incarnations) Before(id, boot string) Positions {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v := h.ids[id]; v != nil {
		if r := v.find(boot); r != nil {
			return v.before(r)
		}
	}
	return nil
}

func (v *identity) before(r *holding) (p Positions) {
	for _, o := range v.runs {
		if r.follows(o) {
			p = p.raise(o.groups)
		}
	}
	return p
}

// GroupProgress is Progress for ownership groups. It forgets the groups that no longer exist.
func (h *Incarnations) GroupProgress(exists func(group string) bool) map[string]GroupProgress {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]GroupProgress)
	for id, v := range h.ids {
		for _, r := range v.runs {
			maps.DeleteFunc(r.groups, func(group string, _ Position) bool { return !exists(group) })
		}
		if r := v.find(v.newest()); r != nil && id != h.self {
			if p := v.before(r).raise(r.groups); len(p) > 0 {
				out[id] = GroupProgress{r.Boot, p}
			}
		}
	}
	return out
}

// A GroupProgress is the progress of a node in ownership groups, up to and including one run.
type GroupProgress struct {
	Boot         string    `json:"boot"`
	Acknowledged Positions `json:"acknowledged"`
}

// Equal reports whether p and q are the same.
func (p GroupProgress) Equal(q GroupProgress) bool {
	return p.Boot == q.Boot && maps.Equal(p.Acknowledged, q.Acknowledged)
}
