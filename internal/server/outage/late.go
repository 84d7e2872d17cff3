package outage

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// IsLate reports whether an entry is a takeover that was recorded after its time. It has Loss set, because members
// take the last entry without Loss for the present owner.
func IsLate(m state.Move) bool { return m.Loss && m.To != "" && !IsVRRP(m) }

// merge returns the history of one group in which the late takeovers, and those of a backlog, are ordinary ones.
func merge(history, backlog []state.Move) []state.Move {
	all := slices.DeleteFunc(slices.Clone(history), IsLate)
	late := slices.DeleteFunc(slices.Clone(history), func(m state.Move) bool { return !IsLate(m) })
	late = append(late, backlog...)
	slices.SortStableFunc(late, func(a, b state.Move) int { return a.At.Compare(b.At) })
	var inserted []state.Move
	for _, m := range late {
		if indexOf(m, all) >= 0 {
			continue
		}
		place := len(all)
		for i := len(all) - 1; i >= 0 && (all[i].Loss || all[i].At.After(m.At)); i-- {
			if all[i].At.After(m.At) {
				place = i
			}
		}
		m.Loss = false
		all, inserted = slices.Insert(all, place, m), append(inserted, m)
	}
	if len(inserted) == 0 {
		return all
	}
	var previous state.Move
	for i, m := range all {
		if m.Loss {
			continue
		}
		knewNothing := m.To != "" && previous.To != "" && m.From != previous.To
		if knewNothing && indexOf(previous, inserted) >= 0 {
			all[i] = after(previous, m)
		}
		previous = m
	}
	return all
}

// after corrects the takeover of a node that did not know of the previous one.
func after(previous, m state.Move) state.Move {
	m.From, m.Reason = previous.To, cause.AfterOwner(previous.To, m.Reason)
	stay := m.At.Sub(previous.At)
	if m.Gap <= stay {
		return m
	}
	// The gap was counted from an earlier owner. Only a short stay is a useful bound.
	m.Gap, m.GapLeast = 0, 0
	if stay <= time.Second {
		m.Gap = stay
	}
	return m
}
