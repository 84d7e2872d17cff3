// Package cards finds the layouts of a node's network cards in which one cable or switch port can cost the service.
// It is pure, and its findings are only reported.
//
// Nearly all such outages have one cause: the owner loses its peer, and keeps its majority over another card.
package cards

import (
	"net/netip"
	"slices"
)

// A Way is an interface over which this node reaches something.
type Way struct {
	Link string
	// Cards are the indexes of the cards below the interface. A tunnel or an unknown route has none.
	Cards []int
	// Own is this node's address there, or zero.
	Own netip.Addr
}

func (w Way) sharesCard(other Way) bool {
	return slices.ContainsFunc(w.Cards, func(card int) bool { return slices.Contains(other.Cards, card) })
}

// avoids reports whether w is known to use no card of the others.
func (w Way) avoids(others ...Way) bool {
	mayShare := func(other Way) bool { return len(other.Cards) == 0 || w.sharesCard(other) }
	return len(w.Cards) > 0 && !slices.ContainsFunc(others, mayShare)
}

// A Role is what a voter can do.
type Role int

// The roles.
const (
	Peer Role = iota // it can own
	Witness
	Register
)

// RegisterName is the name of that Voter. No node can have it.
const RegisterName = "the register"

// A Voter is another member, or the register.
type Voter struct {
	Way
	Name string
	Role Role
}

// A Layout is what one node knows of its cards.
type Layout struct {
	// Clients have the virtual addresses, and Gateways are those of them with a gateway.
	Clients, Gateways []Way
	// Outside are the ways with a default gateway, if this node is a router for the clients.
	Outside []Way
	Voters  []Voter
	// ByLAN is set in a pair whose tie-breaker is the LAN.
	ByLAN bool
	// Ranks is set if a check can make the owner hand over, and Bars if one can put it into FAULT.
	Ranks, Bars bool
}

// A Kind is a way in which one card costs the service. It travels in health reports.
type Kind string

// The kinds.
const (
	// SplitVotes means that a peer is behind the clients' card, and a majority is not.
	SplitVotes Kind = "split-votes"
	// Backends means that the owner cannot hand over while the heartbeats' card is down, which may lead to the backends too.
	Backends Kind = "backends"
	// Unwatched means that neither heartbeats nor a gateway would show a dead port on the clients' card.
	Unwatched Kind = "unwatched"
)

// A Risk is one such finding of a node.
type Risk struct {
	Kind Kind `json:"kind"`
	// Clients and Other are interfaces. Other leads to Voter under SplitVotes, and otherwise to the peer.
	Clients string `json:"clients"`
	Other   string `json:"other"`
	// Voter names a voter that would have to move behind Clients, or is "".
	Voter string `json:"voter,omitempty"`
	// Advertise is the address of the node on Clients. It is zero under SplitVotes, where only the voter moves.
	Advertise netip.Addr `json:"advertise,omitzero"`
}

// A Report is what a node tells the others about its layout.
type Report struct {
	Risks []Risk `json:"risks,omitempty"`
	// ThirdVoteElsewhere is set if a witness or register would have to move behind the clients' card.
	ThirdVoteElsewhere bool `json:"third_vote_elsewhere,omitempty"`
}

// Judge finds the risks of a layout.
func (l Layout) Judge() (r Report) {
	if len(l.Clients) == 0 || len(l.peers()) == 0 {
		return r
	}
	for _, find := range []func() (Risk, bool){l.splitVotes, l.backends, l.unwatched} {
		if risk, found := find(); found {
			r.Risks = append(r.Risks, risk)
		}
	}
	r.ThirdVoteElsewhere = slices.ContainsFunc(l.Voters, func(v Voter) bool { return v.Role != Peer && v.avoids(l.Clients...) && !l.isOutside(v) })
	return r
}

func (l Layout) where(holds func(Voter) bool) []Voter {
	return slices.DeleteFunc(slices.Clone(l.Voters), func(v Voter) bool { return !holds(v) })
}

func (l Layout) peers() []Voter { return l.where(func(v Voter) bool { return v.Role == Peer }) }

// isMajority reports whether this node and some voters are one.
func (l Layout) isMajority(others []Voter) bool { return 2*(1+len(others)) > 1+len(l.Voters) }

// isOutside reports whether a router reaches a voter over its outside card. It has no other way to a distant voter,
// and its heartbeats must watch the inside card.
func (l Layout) isOutside(v Voter) bool { return !v.avoids(l.Gateways...) || !v.avoids(l.Outside...) }

func (l Layout) splitVotes() (Risk, bool) {
	for _, clients := range l.Clients {
		losesPeer := slices.ContainsFunc(l.peers(), func(v Voter) bool { return v.sharesCard(clients) })
		kept := l.where(func(v Voter) bool { return v.avoids(clients) && !l.isOutside(v) })
		if losesPeer && l.isMajority(kept) {
			return Risk{Kind: SplitVotes, Clients: clients.Link, Other: kept[0].Link, Voter: kept[0].Name}, true
		}
	}
	return Risk{}, false
}

func (l Layout) backends() (Risk, bool) {
	heartbeats := l.peers()[0].Way
	if keepsPeer := slices.ContainsFunc(l.peers(), func(v Voter) bool { return !v.sharesCard(heartbeats) }); keepsPeer {
		return Risk{}, false
	}
	kept := l.where(func(v Voter) bool { return v.avoids(heartbeats) })
	staysOwner := l.ByLAN || l.isMajority(kept)
	// An owner in FAULT gives way over the LAN or a witness, but keeps the register's vote.
	keepsRegister := slices.ContainsFunc(kept, func(v Voter) bool { return v.Role == Register })
	if stuck := l.Ranks || l.Bars && keepsRegister; !stuck || !staysOwner {
		return Risk{}, false
	}
	return l.offClientsCard(Backends)
}

func (l Layout) unwatched() (Risk, bool) {
	// The heartbeats can watch only one card.
	onOneCard := !slices.ContainsFunc(l.Clients, func(w Way) bool { return !w.sharesCard(l.Clients[0]) })
	if len(l.Gateways) > 0 || !onOneCard {
		return Risk{}, false
	}
	return l.offClientsCard(Unwatched)
}

// offClientsCard returns a risk if all heartbeats avoid the clients' cards, although the node has an address there.
func (l Layout) offClientsCard(kind Kind) (Risk, bool) {
	at := slices.IndexFunc(l.Clients, func(w Way) bool { return w.Own.IsValid() })
	if at < 0 || slices.ContainsFunc(l.peers(), func(v Voter) bool { return !v.avoids(l.Clients...) }) {
		return Risk{}, false
	}
	clients := l.Clients[at]
	risk := Risk{Kind: kind, Clients: clients.Link, Other: l.peers()[0].Link, Advertise: clients.Own}
	// Heartbeats that move without the third vote would split the votes.
	if left := l.where(func(v Voter) bool { return v.Role != Peer && !v.sharesCard(clients) }); len(left) > 0 {
		risk.Voter = left[0].Name
	}
	return risk, true
}
