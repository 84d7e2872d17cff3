package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// epochLevel is the first feature level that supports recovery epochs.
const epochLevel = 4

// A LostNode is a member of an earlier epoch that was left out of a recovery. It may still be
// alive, and must then be informed of the new epoch.
type LostNode struct {
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Address string    `json:"address"` // its last HOST:PORT
	At      time.Time `json:"at"`      // time of the recovery
}

// A Renewal holds the parameters of a recovery, which starts a new epoch from an old state.
type Renewal struct {
	Epoch identity.Recovery
	At    time.Time
	// Nodes are the members of the new epoch, with new node IDs. The first node starts the epoch
	// and is its only initial voter.
	Nodes []NodeRecord
	// Reason is recorded in the history.
	Reason string
	// ClusterID is a new cluster ID if the old secret is not known, and otherwise "". With a new
	// ID, the old tokens are invalid and lost nodes cannot be informed.
	ClusterID string
}

// Renew returns the initial state of a new epoch, at the given log index. Addresses, settings,
// tokens and history are kept. All old members are removed. No group owns anything yet, so each
// address goes directly to its configured group.
func (s *State) Renew(r Renewal, index uint64) (*State, error) {
	n := s.clone()
	n.Version, n.Epoch, n.Pair = index, r.Epoch, Pair{}
	n.Level = max(n.Level, epochLevel)
	n.Format = formatOf(n.Level)
	before := s.Nodes
	n.Nodes = make(map[string]NodeRecord)
	for id, old := range before {
		n.Removed[id] = RemovedNode{Name: old.Name, At: r.At}
	}
	n.forgetRemoved()
	for _, node := range r.Nodes {
		node.Joined = r.At
		for _, old := range before {
			if old.Name == node.Name {
				node.Joined, node.Drained = old.Joined, old.Drained
			}
		}
		if err := n.putNode(node); err != nil {
			return nil, err
		}
	}
	n.Lost = nil
	for _, old := range before {
		n.Lost = append(n.Lost, LostNode{ID: old.ID, Name: old.Name, Address: old.Address, At: r.At})
	}
	slices.SortFunc(n.Lost, func(a, b LostNode) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	n.Lost = append(n.Lost, s.Lost...)
	for _, node := range n.Nodes {
		n.isBack(node)
	}
	n.Lost = n.Lost[:min(len(n.Lost), MaxNodes)]
	if r.ClusterID != "" && r.ClusterID != s.ClusterID {
		n.ClusterID, n.Tokens, n.Lost = r.ClusterID, New().Tokens, nil
	}
	n.move(Move{Group: DefaultGroup, Reason: r.Reason, Loss: true, At: r.At}, r.At)

	first := []string{r.Nodes[0].ID}
	if err := n.makeGroups(index, first); err != nil {
		return nil, err
	}
	n.Groups = maps.Clone(n.Groups)
	for id, g := range n.Groups {
		g.Level, g.Voters = n.Level, []GroupVoter{{ID: r.Nodes[0].ID, Address: r.Nodes[0].Address}}
		n.Groups[id] = g
	}
	n.Holders = nil
	for ip, id := range n.wantedBy(n.Instances) {
		n.hold(ip, Holder{Group: id})
	}
	n.dropGroups()
	return n, nil
}

// RenewGroup returns the initial state of an ownership group in the epoch of s, at the given index
// of the group's log. was is the group's old state, or nil. Only its history is kept, because its
// address list may be older or newer than s.
func (s *State) RenewGroup(id string, was *State, index uint64) *State {
	g := NewGroup(s.Groups[id])
	if was != nil {
		g.Moves = was.Moves
	}
	g.Version, g.ListVersion, g.Instances = index, s.Version, s.ListOf(id)
	return g
}

// isBack deletes the lost nodes that have n's name or address. Their machine has returned or has
// been replaced.
func (s *State) isBack(n NodeRecord) {
	s.Lost = slices.DeleteFunc(slices.Clone(s.Lost), func(l LostNode) bool { return l.Name == n.Name || l.Address == n.Address })
	if len(s.Lost) == 0 {
		s.Lost = nil
	}
}
