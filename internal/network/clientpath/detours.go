package clientpath

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
)

const (
	// detourLooks outlasts the return to an advertised address after a repair.
	detourLooks = 3
	// maxFormer is how many advertised addresses of a member are remembered.
	maxFormer = 4
)

// A Detour says that a node has for some time reached a member only at another address than the advertised one.
type Detour struct {
	Node string `json:"node"` // ID
	At   string `json:"at"`   // HOST:PORT
	// Former is set if the member has advertised At before.
	Former bool `json:"former,omitempty"`
}

// DetourTo returns the detour to the member with an ID, if there is one.
func (r Report) DetourTo(nodeID string) (Detour, bool) {
	if i := slices.IndexFunc(r.Detours, func(d Detour) bool { return d.Node == nodeID }); i >= 0 {
		return r.Detours[i], true
	}
	return Detour{}, false
}

// A detourWatch is what the looks have shown of the path to one member.
type detourWatch struct {
	// advertised are the member's last advertised addresses, the newest first.
	advertised []string
	// looks counts the consecutive looks that have found a detour.
	looks int
}

// step takes the next look. at is the detour, or "".
func (d detourWatch) step(advertised, at string) detourWatch {
	next := detourWatch{advertised: d.advertised}
	if len(d.advertised) == 0 || d.advertised[0] != advertised {
		next.advertised = append([]string{advertised}, d.advertised[:min(len(d.advertised), maxFormer-1)]...)
	}
	if at != "" {
		next.looks = d.looks + 1
	}
	return next
}

func (w *Watcher) detours(s *state.State) (all []Detour) {
	before := w.detourWatches
	w.detourWatches = make(map[string]detourWatch)
	for _, n := range s.SortedNodes() {
		if n.ID == w.Self {
			continue
		}
		at := w.Cluster.Detour(n.ID)
		d := before[n.ID].step(n.Address, at)
		w.detourWatches[n.ID] = d
		if d.looks >= detourLooks {
			all = append(all, Detour{Node: n.ID, At: at, Former: slices.Contains(d.advertised, at)})
		}
	}
	return all
}

// untranslated is Report.Untranslated. It lists this machine's addresses only while a member reports a detour.
func (w *Watcher) untranslated(s *state.State) bool {
	return slices.ContainsFunc(w.Reports(), func(r Report) bool {
		d, found := r.DetourTo(w.Self)
		return found && w.IsOwn(d.At) && w.IsOwn(s.Nodes[w.Self].Address)
	})
}
