package cluster

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// authorize decides whether a node may connect.
func (n *Node) authorize(proto, nodeID string) error {
	if n.group == nil {
		return state.Refuse(state.CodeNotReady, "", "starting")
	}
	// A removed node may connect to the node API, to be told that it was removed. A failed
	// handshake cannot carry a reason.
	if proto == pki.ProtoAPI || proto == pki.ProtoJoin {
		return nil
	}
	heard, _, _ := n.group.LastLeader()
	return mayLead(n.State(), nodeID, n.group.Status(), heard)
}

// mayLead decides whether a node may open a Raft connection. An unknown node may have joined and
// been elected while this node was away, and only that leader can say so. It is therefore accepted
// while no other leader is known (Raft thesis, 4.1: a server accepts requests from a leader that is
// not in its latest configuration). It may need several connections, because a snapshot can be
// older than its membership.
//
// heard is the sender of the last heartbeat or beat. Its beats keep Raft from timing out the
// previous leader, so it must be accepted while Raft still names that one.
func mayLead(s *state.State, nodeID string, here group.Status, heard string) error {
	if _, ok := s.Nodes[nodeID]; ok || !s.Founded() {
		return nil
	}
	if gone, ok := s.Removed[nodeID]; ok {
		return state.RemovedRefusal(gone)
	}
	if here.Leading || here.LeaderID != "" && here.LeaderID != nodeID && heard != nodeID {
		return state.Refuse(state.CodeNotMember, "", "node %s is not a member", nodeID)
	}
	return nil
}

// IsMemberAt reports whether another member is at an IP address, according to the state, the addresses
// recorded on disk and the configured peers. It resolves no names.
func (n *Node) IsMemberAt(ip netip.Addr) bool {
	here := func(address string) bool {
		at, err := netip.ParseAddrPort(address)
		return err == nil && at.Addr().Unmap().WithZone("") == ip
	}
	if slices.ContainsFunc(n.opts.Peers, here) || slices.ContainsFunc(n.start.addresses, here) {
		return true
	}
	for id, node := range n.State().Nodes {
		if id != n.opts.Identity.NodeID && here(node.Address) {
			return true
		}
	}
	return n.port.IsPeer(ip)
}
