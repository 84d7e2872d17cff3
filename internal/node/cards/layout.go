// Package cards finds the layouts of a node's network cards in which one cable or switch port can cost the service.
// It reads the kernel's routes, and sends no probe. Its findings are only reported.
//
// Nearly all such outages have one cause: the owner loses its peer, and keeps its majority over another card.
package cards

import (
	"net/netip"
	"slices"
)

// A way is an interface over which this node reaches something.
type way struct {
	link string
	// cards are the indexes of the cards below the interface. A tunnel or an unknown route has none.
	cards []int
	// own is this node's address there, or zero.
	own netip.Addr
}

func (w way) sharesCard(other way) bool {
	return slices.ContainsFunc(w.cards, func(card int) bool { return slices.Contains(other.cards, card) })
}

// avoids reports whether w is known to use no card of the others.
func (w way) avoids(others ...way) bool {
	mayShare := func(other way) bool { return len(other.cards) == 0 || w.sharesCard(other) }
	return len(w.cards) > 0 && !slices.ContainsFunc(others, mayShare)
}

// A role is what a voter can do.
type role int

const (
	peerRole role = iota // it can own
	witnessRole
	registerRole
)

// A voter is another member, or the register.
type voter struct {
	way
	name string
	role role
}

// A layout is what one node knows of its cards.
type layout struct {
	// clients have the virtual addresses, and gateways are those of them with a gateway.
	clients, gateways []way
	voters            []voter
	// byLAN is set in a pair whose tie-breaker is the LAN.
	byLAN bool
	// ranks is set if a check can make the owner hand over, and bars if one can put it into FAULT.
	ranks, bars bool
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
	// Advertise is an address of the node that would make the layout sound, or zero.
	Advertise netip.Addr `json:"advertise,omitzero"`
}

// A Report is what a node tells the others about its layout.
type Report struct {
	Risks []Risk `json:"risks,omitempty"`
	// BesideThirdVote is the node's address towards a witness or register that is not behind the clients' card, or zero.
	BesideThirdVote netip.Addr `json:"beside_third_vote,omitzero"`
}

func (l layout) judge() (r Report) {
	if len(l.clients) == 0 || len(l.peers()) == 0 {
		return r
	}
	for _, find := range []func() (Risk, bool){l.splitVotes, l.backends, l.unwatched} {
		if risk, found := find(); found {
			r.Risks = append(r.Risks, risk)
		}
	}
	if third := l.where(func(v voter) bool { return v.role != peerRole && v.avoids(l.clients...) }); len(third) > 0 {
		r.BesideThirdVote = third[0].own
	}
	return r
}

func (l layout) where(holds func(voter) bool) []voter {
	return slices.DeleteFunc(slices.Clone(l.voters), func(v voter) bool { return !holds(v) })
}

func (l layout) peers() []voter { return l.where(func(v voter) bool { return v.role == peerRole }) }

// isMajority reports whether this node and some voters are one.
func (l layout) isMajority(others []voter) bool { return 2*(1+len(others)) > 1+len(l.voters) }

func (l layout) splitVotes() (Risk, bool) {
	for _, clients := range l.clients {
		losesPeer := slices.ContainsFunc(l.peers(), func(v voter) bool { return v.sharesCard(clients) })
		// A router reaches a distant voter only over its outside card, and its heartbeats must watch the inside one.
		kept := l.where(func(v voter) bool { return v.avoids(clients) && v.avoids(l.gateways...) })
		if !losesPeer || !l.isMajority(kept) {
			continue
		}
		risk := Risk{Kind: SplitVotes, Clients: clients.link, Other: kept[0].link, Voter: kept[0].name}
		if staysWatched := slices.ContainsFunc(l.gateways, clients.sharesCard); staysWatched {
			risk.Advertise = kept[0].own
		}
		return risk, true
	}
	return Risk{}, false
}

func (l layout) backends() (Risk, bool) {
	heartbeats := l.peers()[0].way
	if keepsPeer := slices.ContainsFunc(l.peers(), func(v voter) bool { return !v.sharesCard(heartbeats) }); keepsPeer {
		return Risk{}, false
	}
	kept := l.where(func(v voter) bool { return v.avoids(heartbeats) })
	staysOwner := l.byLAN || l.isMajority(kept)
	// An owner in FAULT gives way over the LAN or a witness, but keeps the register's vote.
	keepsRegister := slices.ContainsFunc(kept, func(v voter) bool { return v.role == registerRole })
	if stuck := l.ranks || l.bars && keepsRegister; !stuck || !staysOwner {
		return Risk{}, false
	}
	return l.offClientsCard(Backends)
}

func (l layout) unwatched() (Risk, bool) {
	// The heartbeats can watch only one card.
	onOneCard := !slices.ContainsFunc(l.clients, func(w way) bool { return !w.sharesCard(l.clients[0]) })
	if len(l.gateways) > 0 || !onOneCard {
		return Risk{}, false
	}
	return l.offClientsCard(Unwatched)
}

// offClientsCard returns a risk if all heartbeats avoid the clients' cards, although the node has an address there.
func (l layout) offClientsCard(kind Kind) (Risk, bool) {
	at := slices.IndexFunc(l.clients, func(w way) bool { return w.own.IsValid() })
	if at < 0 || slices.ContainsFunc(l.peers(), func(v voter) bool { return !v.avoids(l.clients...) }) {
		return Risk{}, false
	}
	clients := l.clients[at]
	risk := Risk{Kind: kind, Clients: clients.link, Other: l.peers()[0].link, Advertise: clients.own}
	// Heartbeats that move without the third vote would split the votes.
	if left := l.where(func(v voter) bool { return v.role != peerRole && !v.sharesCard(clients) }); len(left) > 0 {
		risk.Voter = left[0].name
	}
	return risk, true
}
