package cluster

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Members compare their ownership groups when they exchange notes. The default group is compared in
// every report, but with many groups that would keep idle nodes busy.

// A groupState identifies the newest state that a node has applied in an ownership group.
type groupState struct {
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// watchGroups is the part of openIdentity that concerns the ownership groups.
func (n *Node) watchGroups() {
	n.start.groups = make(identity.Positions)
	for id, o := range n.groups.all() {
		n.start.groups[id] = o.opened
		o.group.Watch(n.holders)
	}
	for id, p := range n.persisted.cache.Load().GroupProgress {
		n.holders.AcknowledgedIn(id, p.Boot, p.Acknowledged)
	}
}

// groupStates returns this node's states, by group ID.
func (n *Node) groupStates() map[string]groupState {
	out := make(map[string]groupState)
	for id, o := range n.groups.all() {
		if index, hash := o.group.States().Newest(); hash != "" {
			out[id] = groupState{index, hash}
		}
	}
	return out
}

// compareGroups records how far a member has applied each group's log, and compares its states with
// this node's.
func (n *Node) compareGroups(from group.Sender, states map[string]groupState) {
	applied := make(identity.Positions)
	for id, o := range n.groups.all() {
		s, ok := states[id]
		if !ok {
			continue
		}
		applied[id] = identity.Position{Index: s.Index}
		if o.group.States().Compare(from.ID, n.nameOf(from.ID), s.Index, s.Hash) {
			group.Signal(n.findings.changed)
		}
	}
	n.holders.AcknowledgedIn(from.ID, from.Boot, applied)
}

// divergedInGroups returns one finding for each member whose state differs in an ownership group.
func (n *Node) divergedInGroups() (out []identity.Finding) {
	found := make(map[string]bool)
	for _, g := range n.all()[1:] {
		for _, f := range g.States().Findings() {
			if !found[f.Node] && n.member(f.Node) {
				found[f.Node] = true
				f.Text = fmt.Sprintf("%s of group %s", f.Text, n.GroupName(g.Name()))
				out = append(out, f)
			}
		}
	}
	return out
}
