package cluster

import (
	"context"
	"crypto/rand"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// pairFile holds this node's record of the third vote. It lies beside the default group's votes,
// and so is lost or replaced only together with them.
const pairFile = "pair"

// A pairHost presents a node to its pair.Keeper.
type pairHost struct {
	*Node
	// client is separate, so that a note never occupies the connection that a hand-over needs.
	client *port.Client
}

// openPair binds the Keeper to this node, and returns the function that runs it.
func (n *Node) openPair() (run func(context.Context)) {
	k := n.opts.Pair
	if k == nil {
		return func(context.Context) {}
	}
	host := pairHost{n, n.port.Client()}
	k.Bind(host, &pair.File{Path: filepath.Join(n.opts.DataDir.GroupDir(state.DefaultGroup), pairFile)})
	return func(ctx context.Context) {
		defer host.client.Close()
		k.Run(ctx)
	}
}

func (h pairHost) Self() (id string, claim uint64) {
	return h.opts.Identity.NodeID, h.holders.Run.Generation
}

func (h pairHost) StatusChanged() { h.reconcileSoon() }

var _ pair.KeyedHost = pairHost{}

func (h pairHost) Keys(purpose string) [][]byte { return h.trust.Keyring().Derive(purpose) }

func (h pairHost) Exchange(ctx context.Context, peer string, out pair.Note) (in pair.Note, err error) {
	address := port.PlaceholderAddress(peer) // the address book may know better than an unapplied state
	if node, ok := h.LastKnownState().Nodes[peer]; ok {
		address = node.Address
	}
	if err := h.client.CallNode(ctx, peer, address, pathPair, out, &in); err != nil {
		return pair.Note{}, err
	}
	for _, f := range h.holders.Findings() {
		if f.Node == peer {
			return pair.Note{}, state.Refuse(state.CodeIdentity, f.Hint, "node %s does not take part: %s", h.nameOf(peer), f.Text)
		}
	}
	return in, nil
}

func (n *Node) handlePair(ctx context.Context, in pair.Note) (any, error) {
	if n.opts.Pair == nil {
		return nil, state.Refuse(state.CodeNotFound, "", "this node cannot form a pair")
	}
	if err := n.believed(ctx); err != nil {
		return nil, err
	}
	return n.opts.Pair.Answer(port.PeerFromContext(ctx), in)
}

// peerStandsIn reports whether this node leads a group, and its peer has just replied that it stands in there.
func (n *Node) peerStandsIn(name string) bool {
	if n.opts.Pair == nil {
		return false
	}
	g := n.opts.Pair.Vote().Groups()[name]
	return g != nil && g.View().Contested
}

// nodeVoters returns the voters of a configuration that are nodes, sorted.
func nodeVoters(c raft.Configuration) (ids []string) {
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter && !state.IsThirdVoter(string(s.ID)) {
			ids = append(ids, string(s.ID))
		}
	}
	slices.Sort(ids)
	return ids
}

// pairFacts are what a group's leader knows when it decides on the third voter.
type pairFacts struct {
	state  *state.State
	self   string
	status pair.Status
	// alive reports whether a member has a fresh report. current reports whether it responds in this
	// group and has its log.
	alive, current func(id string) bool
}

func (n *Node) pairFacts(g *group.Group, s *state.State, reports map[string]SeenReport) pairFacts {
	return pairFacts{
		state: s, self: n.opts.Identity.NodeID, status: n.opts.Pair.Status(),
		alive: func(id string) bool { r, ok := reports[id]; return ok && r.Age < reportFresh },
		current: func(id string) bool {
			ago, ok := g.LastAck(id)
			return ok && ago < s.Heartbeat.Counted()/2 && g.HasLog(id)
		},
	}
}

// allCurrent reports whether these voters could commit without a third one.
func (f pairFacts) allCurrent(voters []string) bool {
	return !slices.ContainsFunc(voters, func(id string) bool { return id != f.self && !f.current(id) })
}

// peerMayStandIn reports whether the peer may serve an older list of the group, now or later. An
// earlier pair may have had the LAN tie-breaker too.
func (f pairFacts) peerMayStandIn(c raft.Configuration) bool {
	p := f.state.Pair
	onLAN := func(s raft.Server) bool {
		return state.IsThirdVoter(string(s.ID)) && (string(s.ID) != p.Voter() || p.Tiebreak.Mode.StandsIn())
	}
	return slices.ContainsFunc(c.Servers, onLAN) && !f.allCurrent(nodeVoters(c))
}

// refuseRegrouping refuses to move an address to another group while the peer may stand in. The
// address would be silent until the peer has the old group's new list.
func (f pairFacts) refuseRegrouping(c state.Command) error {
	s := f.state
	if !s.Pair.Tiebreak.Mode.StandsIn() || !f.status.Active || f.status.InTouch {
		return nil
	}
	next, err := s.Apply(c, s.Version+1) // an invalid command gets its own refusal from the log
	if err != nil || !slices.ContainsFunc(next.GroupIDs(), func(id string) bool { return next.ComesFrom(id) != "" && s.ComesFrom(id) == "" }) {
		return nil
	}
	return state.Refuse(state.CodeNotReady, "start or remove the other node, and try again",
		"under tiebreak %s, an address moves to another ownership group only while both nodes respond", s.Pair.Tiebreak.Mode)
}

// growing reports whether a member other than these voters is running, and so will vote soon.
func (f pairFacts) growing(voters []string) bool {
	for id := range f.state.Nodes {
		if !slices.Contains(voters, id) && f.alive(id) {
			return true
		}
	}
	return false
}

// canPair reports whether the voters are two members that can own addresses.
func (f pairFacts) canPair(voters []string) bool {
	return len(voters) == 2 && !slices.ContainsFunc(voters, func(id string) bool {
		node, member := f.state.Nodes[id]
		return !member || node.Witness
	})
}

// pairCommand returns the command that the state needs for these voters, or nil. A new pair ends the
// previous third voter, so both nodes must be there, and be the voters of every group (settled).
func (f pairFacts) pairCommand(voters []string, settled bool) *state.PairCommand {
	s := f.state
	if len(voters) > 2 {
		if s.Pair.Series != 0 {
			return &state.PairCommand{}
		}
		return nil
	}
	lost := f.status.Own.Lost == s.Pair.Series || f.status.Peer.Lost == s.Pair.Series
	exists := slices.Equal(voters, s.Pair.Nodes[:]) && s.Pair.Tiebreak == s.Tiebreak.Effective() && !lost
	if exists || s.Tiebreak.Mode == state.TiebreakOff || !settled || !f.canPair(voters) || f.growing(voters) || !f.allCurrent(voters) {
		return nil
	}
	return &state.PairCommand{Nodes: voters}
}

// reconcilePair creates or ends the pair in the state. It works only on the leader.
func (n *Node) reconcilePair(ctx context.Context, s *state.State, reports map[string]SeenReport) error {
	if n.opts.Pair == nil || s.Tiebreak.Mode == state.TiebreakOff {
		return nil
	}
	voters := nodeVoters(n.group.Configuration())
	settled := len(voters) == 2 && !slices.ContainsFunc(n.all(), func(g *group.Group) bool { return !slices.Equal(nodeVoters(g.Configuration()), voters) })
	// More of the configured peers are about to join a new cluster.
	forming := s.Tiebreak.Mode == state.TiebreakAuto && len(n.opts.Peers) > 2 && len(s.Removed) == 0
	c := n.pairFacts(n.group, s, reports).pairCommand(voters, settled && !forming)
	if c == nil {
		return nil
	}
	c.Nonce = rand.Text()
	if err := n.Apply(ctx, state.Command{Pair: c}); err != nil || len(c.Nodes) > 0 {
		return err
	}
	if mode := s.Tiebreak.Mode; mode != state.TiebreakAuto && mode != state.TiebreakLAN {
		return nil
	}
	// The end of a pair has replaced that setting. A cluster that shrinks again must survive its owner.
	return n.commit(ctx, state.Command{Tiebreak: &s.Tiebreak})
}

// withThirdVoter adjusts the changes that a group's nodes need. The third voter is in the
// configuration only beside the two nodes of its pair:
//
//   - It is added when both nodes respond and have its record on disk.
//   - It is removed before another node is promoted, and only if the nodes can commit without it.
//   - A voter leaves after it. Only a dead one, which is no longer a member, is removed first, by the
//     holder. Any other leader would lose its majority.
func (f pairFacts) withThirdVoter(c raft.Configuration, changes []raftChange) []raftChange {
	p, voters := f.state.Pair, nodeVoters(c)
	belongs := slices.Equal(voters, p.Nodes[:]) && f.canPair(voters)
	promotes := func(c raftChange) bool {
		return !c.remove && c.server.Suffrage == raft.Voter && !slices.Contains(voters, string(c.server.ID))
	}
	at := slices.IndexFunc(c.Servers, func(s raft.Server) bool { return state.IsThirdVoter(string(s.ID)) })
	if at < 0 {
		if belongs && !f.allCurrent(voters) {
			// The peer may still have a lease from the LAN, which only its own replies rule out.
			return slices.DeleteFunc(changes, promotes)
		}
		if belongs && len(changes) == 0 && f.status.Recorded(p) && !f.growing(voters) {
			server := raft.Server{ID: raft.ServerID(p.Voter()), Address: raft.ServerAddress(p.Voter()), Suffrage: raft.Voter}
			return []raftChange{{what: "adding the third voter of the pair", name: p.Voter(), server: server}}
		}
		return changes
	}
	third := c.Servers[at]
	holds := f.status.Own.Stance == pair.Holder && f.status.Pair.Voter() == string(third.ID)
	stays := belongs && p.Voter() == string(third.ID)
	var out []raftChange
	for _, change := range changes {
		_, gone := f.state.Removed[string(change.server.ID)]
		switch votes := slices.Contains(voters, string(change.server.ID)); {
		case change.server.ID == third.ID: // it is not a member, so it is always proposed for removal
		case promotes(change):
			stays = false
		case votes && change.remove && !(holds && gone):
		default:
			out = append(out, change)
		}
	}
	if !stays && f.allCurrent(voters) {
		out = append(out, raftChange{what: "removing the third voter of the pair", name: string(third.ID), server: third, remove: true})
	}
	return out
}
