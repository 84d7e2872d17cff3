// Package survey reads the layout of this machine's network cards from the kernel's routes. It sends no probe.
package survey

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

const (
	// rememberFor is how long the results of the expensive lookups are used.
	rememberFor = 10 * time.Minute
	// retryAfter replaces it after a failed lookup of a name, as at a boot.
	retryAfter = time.Minute
	// resolveWithin limits the lookups of names in one survey. A join waits for them.
	resolveWithin = time.Second
	// maxClientLinks bounds the work. A machine with more is a router, and is not judged.
	maxClientLinks = 8
)

// A Host reads this machine's routes and interfaces.
type Host interface {
	// RouteTo returns the index of the interface towards an address, and the source address there.
	RouteTo(netip.Addr) (link int, source netip.Addr, err error)
	// CardsOf is netcard.Below.
	CardsOf(link int) ([]int, error)
	// Forwards reports whether this machine routes the packets that arrive on an interface.
	Forwards(link string) (bool, error)
	Resolve(ctx context.Context, host string) (netip.Addr, error)
	// ShareServer returns the server of the file share that has a directory, or zero.
	ShareServer(dir string) (netip.Addr, error)
}

// A Surveyor judges the layout of one machine.
type Surveyor struct {
	Host Host
	// DefaultGateway is that of lan.Network.
	DefaultGateway func(vip.Link) (netip.Addr, error)
	Log            *slog.Logger

	mu       wait.Mutex
	forgetAt time.Time
	cards    map[int][]int         // the key is an interface's index
	servers  map[string]netip.Addr // the key is a host name or a directory
}

// Survey reads the routes, and judges them. What it cannot read gives no finding.
func (s *Surveyor) Survey(ctx context.Context, n Node) cards.Report {
	if !n.File.Under(n.Cluster.Settings).OnlyARP() || !hasTwoAddressedLinks(n.Links) {
		return cards.Report{}
	}
	clients := clientLinks(n)
	if len(clients) > maxClientLinks {
		return cards.Report{}
	}
	ctx, cancel := context.WithTimeout(ctx, resolveWithin)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().After(s.forgetAt) {
		s.forgetAt, s.cards, s.servers = time.Now().Add(rememberFor), map[int][]int{}, map[string]netip.Addr{}
	}
	virtual := make(map[netip.Addr]bool, len(n.Placed))
	for _, p := range n.Placed {
		virtual[p.Addr] = true
	}
	mode := n.Cluster.Tiebreak.Mode
	l := cards.Layout{Voters: s.voters(ctx, n, virtual), ByLAN: isPair(n.Cluster) && (mode == state.TiebreakLAN || mode == state.TiebreakAuto)}
	l.Ranks, l.Bars = checksOf(n)
	for _, link := range clients {
		w := cards.Way{Link: link.Name, Cards: s.cardsOf(link.Index), Own: ownAddress(link, virtual)}
		l.Clients = append(l.Clients, w)
		if s.hasGateway(link, n.Cluster.Tiebreak.Gateway) {
			l.Gateways = append(l.Gateways, w)
		}
	}
	if !hostsGuests(n.Links) && slices.ContainsFunc(clients, s.forwards) {
		l.Outside = s.withDefaultGateway(l.Voters, n.Links)
	}
	return l.Judge()
}

func (s *Surveyor) forwards(link vip.Link) bool {
	forwards, err := s.Host.Forwards(link.Name)
	s.note(err)
	return forwards
}

// withDefaultGateway returns those ways to the voters whose interface has a default route.
func (s *Surveyor) withDefaultGateway(voters []cards.Voter, links []vip.Link) (ways []cards.Way) {
	for _, link := range links {
		at := slices.IndexFunc(voters, func(v cards.Voter) bool { return v.Link == link.Name })
		if at >= 0 && s.hasGateway(link, "") {
			ways = append(ways, voters[at].Way)
		}
	}
	return ways
}

func (s *Surveyor) voters(ctx context.Context, n Node, virtual map[netip.Addr]bool) (all []cards.Voter) {
	add := func(name string, r cards.Role, at netip.Addr) {
		w := s.wayTo(at, n.Links)
		if virtual[w.Own] {
			w.Own = netip.Addr{}
		}
		all = append(all, cards.Voter{Way: w, Name: name, Role: r})
	}
	for _, m := range n.Cluster.SortedNodes() {
		host, _, _ := net.SplitHostPort(cmp.Or(n.Detour(m.ID), m.Address)) // both were validated
		switch {
		case m.ID == n.ID:
		case m.Witness:
			add(m.Name, cards.Witness, s.resolve(ctx, host))
		default:
			add(m.Name, cards.Peer, s.resolve(ctx, host))
		}
	}
	if at, err := register.Parse(n.Cluster.Tiebreak.Register); err == nil && isPair(n.Cluster) {
		add(cards.RegisterName, cards.Register, s.serverOf(ctx, at, n.File.Raft.Register.Local))
	}
	return all
}

// internet is a reserved address (RFC 7600), so the default route leads there.
var internet = netip.MustParseAddr("192.0.0.8")

// serverOf returns an address that has the route of a register, or zero.
func (s *Surveyor) serverOf(ctx context.Context, at register.Location, local register.Local) netip.Addr {
	if at.Endpoint == "" {
		at.Endpoint = local.Endpoint
	}
	switch {
	case at.Kind == register.Exec:
		return netip.Addr{}
	case at.Kind == register.File:
		return s.remember("/"+at.Path, s.Host.ShareServer)
	case at.Host() == "":
		return internet
	}
	return s.resolve(ctx, at.Host())
}

func (s *Surveyor) resolve(ctx context.Context, host string) netip.Addr {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap()
	}
	return s.remember(host, func(host string) (netip.Addr, error) { return s.Host.Resolve(ctx, host) })
}

func (s *Surveyor) remember(name string, lookUp func(string) (netip.Addr, error)) netip.Addr {
	if _, known := s.servers[name]; !known {
		addr, err := lookUp(name)
		s.note(err)
		s.servers[name] = addr
		if err != nil && time.Until(s.forgetAt) > retryAfter {
			s.forgetAt = time.Now().Add(retryAfter)
		}
	}
	return s.servers[name]
}

func (s *Surveyor) wayTo(addr netip.Addr, links []vip.Link) cards.Way {
	if !addr.IsGlobalUnicast() {
		return cards.Way{}
	}
	index, source, err := s.Host.RouteTo(addr)
	s.note(err)
	at := slices.IndexFunc(links, func(l vip.Link) bool { return l.Index == index })
	if err != nil || at < 0 {
		return cards.Way{}
	}
	return cards.Way{Link: links[at].Name, Cards: s.cardsOf(index), Own: source}
}

func (s *Surveyor) cardsOf(link int) []int {
	if _, known := s.cards[link]; !known {
		below, err := s.Host.CardsOf(link)
		s.note(err)
		s.cards[link] = below
	}
	return s.cards[link]
}

// hasGateway reports whether the nodes can test their ports on a link. setting is state.Tiebreak.Gateway.
func (s *Surveyor) hasGateway(link vip.Link, setting string) bool {
	if setting != "" {
		named, _ := netip.ParseAddr(setting) // no subnet has "none"
		return slices.ContainsFunc(link.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Contains(named) })
	}
	gateway, err := s.DefaultGateway(link)
	s.note(err)
	return gateway.IsValid() || err != nil
}

func (s *Surveyor) note(err error) {
	if err != nil {
		s.Log.Debug("cannot judge the layout of the network cards", "error", err)
	}
}
