package grouprunner

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/placement"
)

// members is an owner's view of the cluster, with the addresses that its group may own.
type members struct {
	*cluster.Node
	group *group.Group
	id    string
	// undrained is set while this node ignores its own drain.
	undrained *atomic.Bool

	mu      sync.Mutex
	of      *state.State // the default group's state
	own     *state.State // the state of this group's own log
	joined  *state.State // the join of the two
	ignores bool         // undrained, when they were joined
}

// State returns the cluster's replicated state, with the instances and the history from the group's
// own log. The default group has both in one log.
func (m *members) State() *state.State {
	s, own := m.Node.Group(state.DefaultGroup).StateToOwn(), m.group.StateToOwn()
	m.mu.Lock()
	defer m.mu.Unlock()
	undrained := m.undrained.Load()
	if m.of == s && m.own == own && m.ignores == undrained {
		return m.joined
	}
	before := m.joined
	m.of, m.own, m.ignores = s, own, undrained
	if undrained {
		// The command fails only for a node that is no member, which has no drain.
		if next, err := s.Apply(state.Command{Drain: &state.DrainCommand{NodeID: m.Self().NodeID}}, s.Version); err == nil {
			s = next
		}
	}
	m.joined = joinStates(m.id, s, own)
	// Readers compare the slice to see that nothing has changed.
	if before != nil && sameList(before.Instances, m.joined.Instances) {
		joined := *m.joined
		joined.Instances = before.Instances
		m.joined = &joined
	}
	return m.joined
}

// LogFault implements owner.Members. A node that stands in writes nothing, so a full disk is no obstacle.
func (m *members) LogFault() string {
	if fault := m.Node.LogFault(); fault == "" || fault != m.DiskFault() || !m.group.PeerUnheard() {
		return fault
	}
	return ""
}

// Self implements owner.Members.
func (m *members) Self() store.Identity { return m.Node.Self() }

// joinStates builds the state that an owner acts on. Members and settings come from the default
// group's log; addresses and history come from the group's own log. Without an address list there
// is nothing to act on yet.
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
