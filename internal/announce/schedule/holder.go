package schedule

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
)

// A delivery is what the answers of this round say about the addresses.
type delivery struct {
	// unassigned means that they have left this owner for no machine.
	here, unassigned bool
	holder           string
	// err is the error of the last request, if it has failed.
	err message.Error
}

func (s *State) recordRead(a message.Answer) {
	// Before the first delivery, no holder may only mean that the move is under way.
	hadArrived := s.round.seen.here || s.round.seen.unassigned
	free := s.settings.ByAPI && !a.Here && a.Holder == ""
	s.round.seen = delivery{here: a.Here && s.owns(), unassigned: hadArrived && free, holder: a.Holder}
	s.holder.ownNames = a.Self
}

func (s *State) recordError(e *message.Error) {
	switch {
	case e == nil:
		s.round.seen.err = message.Error{}
	case e.Deleted:
		s.round.seen, s.poll.here = delivery{unassigned: s.owns(), err: *e}, false
	default:
		s.round.seen.err = *e
	}
}

// A holder is the node that the provider has last confirmed. A provider goes on delivering there while its API is down.
// The nodes report it to each other, so that it outlives the restart of a daemon.
//
// confirmed.Node is this node, another node, or "" if the holder is unknown. With Settings.ByAPI, each Tick first adopts
// a peer's record with a higher Seq. followHolder then applies this node's own answers. Each of these changes increments Seq:
//
//	other or unknown -> this node  The addresses are seen here.
//	this node        -> unknown    The addresses are seen on another machine, or unassigned.
//
// Invariants:
//   - confirmed.Seq never decreases, except that Configure.Replaced resets it.
//   - isSelf, isPeer and isOnlyPeer change only at a Tick. They are outdated between forget and the next Tick.
type holder struct {
	confirmed api.Confirmed
	// isOnlyPeer means that it is the other node of a pair.
	isSelf, isPeer, isOnlyPeer bool
	// ownNames and peerNames are the provider's names for the two machines of a pair.
	ownNames, peerNames []string
}

func (h *holder) forget() { h.confirmed, h.ownNames, h.peerNames = api.Confirmed{}, nil, nil }

// followHolder updates the holder from the other nodes' announcers and from this node's own answers.
func (s *State) followHolder(peers map[string][]api.Announcer) {
	if !s.settings.ByAPI {
		return
	}
	h, seen, self := &s.holder, s.round.seen, s.settings.Node
	for _, all := range peers {
		for _, theirs := range all {
			if !slices.Equal(theirs.Addresses, s.settings.Addresses) {
				continue
			}
			if theirs.Confirmed.Seq > h.confirmed.Seq {
				h.confirmed = theirs.Confirmed
			}
			if theirs.Announcer == s.settings.Announcer {
				h.peerNames = theirs.Names
			}
		}
	}
	switch elsewhere := !seen.here && (seen.holder != "" || seen.unassigned); {
	case seen.here && h.confirmed.Node != self:
		h.confirmed = api.Confirmed{Node: self, Seq: h.confirmed.Seq + 1}
	case elsewhere && h.confirmed.Node == self:
		h.confirmed = api.Confirmed{Seq: h.confirmed.Seq + 1}
	}
	_, h.isPeer = peers[h.confirmed.Node]
	h.isSelf, h.isOnlyPeer = h.confirmed.Node == self, h.isPeer && len(peers) == 1
}

// A location is where a read shows the addresses.
type location int

const (
	withSelf location = iota
	withPeer
	withStranger
	nowhere
)

// locate interprets a successful read of a pair's node. Any holder may be a peer whose names are unknown.
func (h *holder) locate(a message.Answer) location {
	isHolder := func(name string) bool { return strings.EqualFold(name, a.Holder) }
	switch {
	case a.Here:
		return withSelf
	case a.Holder == "", slices.ContainsFunc(a.Self, isHolder): // listed here, but not delivered: a move is under way
		return nowhere
	case len(h.peerNames) == 0 || slices.ContainsFunc(h.peerNames, isHolder):
		return withPeer
	}
	return withStranger
}
