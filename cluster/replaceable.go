package cluster

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

// A succession is what a leader knows about an election without its own vote.
type succession struct {
	// voters counts all votes, including the leader's and the third vote of a pair.
	voters int
	// able are the other voters that reply and can write, and eligible the nodes that may own.
	able, eligible []string
	pair           pair.Status
}

// possible reports whether an eligible node would win that election.
func (s succession) possible() bool {
	votes := len(s.able)
	if s.peerGetsThirdVote() {
		votes++
	}
	return votes > s.voters/2 && slices.ContainsFunc(s.able, func(id string) bool { return slices.Contains(s.eligible, id) })
}

func (s succession) peerGetsThirdVote() bool {
	own, peer := s.pair.Own, s.pair.Peer
	unclaimed := own.Stance == pair.Shared && peer.Position == own.Position
	hasRegister := s.pair.Pair.Tiebreak.Mode == state.TiebreakRegister && peer.Preflight.Fault == ""
	canClaim := unclaimed && hasRegister
	peerStays := s.pair.Complete && !peer.Stopping
	return peerStays && (peer.Stance == pair.Holder || canClaim)
}

// replaceable is group.Options.Replaceable.
func (n *Node) replaceable(g *group.Group) bool {
	self, voters, reports := n.opts.Identity.NodeID, g.Voters(), n.Reports()
	s := succession{voters: len(voters), eligible: voters, pair: n.opts.Pair.Status()}
	for _, id := range voters {
		ago, heard := g.LastAck(id)
		replies := heard && ago <= n.State().Heartbeat.Promise()
		writes := slices.ContainsFunc(reports, func(r SeenReport) bool { return r.NodeID == id && r.Disk.Fault == "" })
		if id != self && replies && writes {
			s.able = append(s.able, id)
		}
	}
	if order := n.order(g.Name()); order != nil {
		s.eligible = order(self)
	}
	return s.possible()
}
