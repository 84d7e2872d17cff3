package grouprunner

import (
	"reflect"
	"sync"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/placement"
)

// members are what an owner knows of the cluster, with what its group may own.
type members struct {
	*cluster.Node
	group *group.Group
	id    string

	mu     sync.Mutex
	of     *state.State // of the default group,
	own    *state.State // and of the group's log,
	joined *state.State // of which this was made
}

// State is the replicated state of the cluster, with the instances that the group's own
// log lists, and its history. Of the default group that is one log.
func (m *members) State() *state.State {
	s, own := m.Node.State(), m.group.State()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.of == s && m.own == own {
		return m.joined
	}
	before := m.joined
	m.of, m.own = s, own
	m.joined = joinStates(m.id, s, own)
	// Readers tell by the slice that nothing has changed.
	if before != nil && sameList(before.Instances, m.joined.Instances) {
		joined := *m.joined
		joined.Instances = before.Instances
		m.joined = &joined
	}
	return m.joined
}

// Self implements owner.Members.
func (m *members) Self() store.Identity { return m.Node.Self() }

// joinStates is what an owner acts on: the cluster's members and settings, which are in
// the default group's log, with what a group's own log says that it may own, and its
// history. Without a list there is nothing to act on yet.
func joinStates(id string, s, own *state.State) *state.State {
	if id == state.DefaultGroup {
		list := s.ListOf(id)
		if placement.Same(list, s.Instances) {
			return s
		}
		joined := *s
		joined.Instances = list
		return &joined
	}
	joined := *s
	joined.Instances, joined.Moves, joined.ListVersion = own.Instances, own.Moves, own.ListVersion
	if own.ListVersion == 0 {
		joined.ClusterID = "" // not founded
	}
	return &joined
}

// sameList tells whether two lists of instances say the same.
func sameList(a, b []state.Instance) bool {
	return placement.Same(a, b) || len(a) == len(b) && reflect.DeepEqual(a, b)
}
