package connections

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

// probeWithin is how long a probe may arrive after the reply that was sent behind it.
const probeWithin = 200 * time.Millisecond

// A route leads to another node for one address.
type route struct {
	site
	peer [6]byte
}

// A lane is what one probe tests: a link and an address family.
type lane struct {
	link int
	is4  bool
}

// negotiate completes and sends an offer. It returns the routes of the addresses that can drain, and the
// first reason why another cannot.
func (s *Service) negotiate(ctx context.Context, to string, o offer, addrs []Address) (routes map[netip.Addr]route, obstacle error) {
	if err := s.cfg.Kernel.CanDrain(); err != nil {
		return nil, err
	}
	sites, obstacle := s.sites(addrs)
	if len(sites) == 0 {
		return nil, obstacle
	}
	probers := make(map[lane]Prober)
	o.MACs = make(map[netip.Addr][6]byte)
	for ip, at := range sites {
		o.MACs[ip] = at.mac
		if l := (lane{at.link, ip.Is4()}); probers[l] == nil {
			p, err := s.cfg.Kernel.OpenProber(at.link, tcpconn.Probe{Address: ip, Nonce: o.Move})
			if err != nil {
				return nil, err
			}
			defer s.background(func() { p.Close() })
			probers[l], o.Probes = p, append(o.Probes, ip)
		}
	}
	var reply acceptance
	name := s.cfg.Node.Name(to)
	if err := s.call(ctx, to, pathOffer, o, &reply); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if reply.Refused != "" {
		obstacle = fmt.Errorf("%s: %s", name, reply.Refused)
	}
	works := make(map[lane]bool)
	for _, ip := range o.Probes {
		l := lane{sites[ip].link, ip.Is4()}
		if works[l] = probers[l].Await(reply.MACs[ip], time.Now().Add(probeWithin)) == nil; !works[l] {
			obstacle = cmp.Or(obstacle, fmt.Errorf("frames that %s relays do not arrive on %s (no common link, or port security)", name, sites[ip].name))
		}
	}
	routes = make(map[netip.Addr]route)
	for ip, at := range sites {
		if mac, ok := reply.MACs[ip]; ok && works[lane{at.link, ip.Is4()}] {
			routes[ip] = route{at, mac}
		}
	}
	return routes, obstacle
}

// sites returns where the addresses drain, and the first reason why one cannot.
func (s *Service) sites(addrs []Address) (sites map[netip.Addr]site, obstacle error) {
	sites, links := make(map[netip.Addr]site), interfaces(s.cfg.Kernel.Links())
	for _, a := range addrs {
		at, err := links.siteOf(a)
		if obstacle = cmp.Or(obstacle, err); err == nil {
			sites[a.Addr()] = at
		}
	}
	return sites, obstacle
}

// accept is the next owner's side of negotiate.
func (s *Service) accept(ctx context.Context, o offer) (acceptance, error) {
	addrs := slices.DeleteFunc(s.addresses(o.Group), func(a Address) bool { _, offered := o.MACs[a.Addr()]; return !offered })
	sites, obstacle := s.sites(addrs)
	if len(addrs) < len(o.MACs) || len(addrs) == 0 {
		obstacle = errors.New("an address has no interface there")
	}
	if len(sites) == 0 {
		return acceptance{}, obstacle
	}
	if err := s.cfg.Kernel.CanDrain(); err != nil {
		return acceptance{}, err
	}
	reply, routes := acceptance{MACs: make(map[netip.Addr][6]byte)}, make(map[netip.Addr]route)
	if obstacle != nil {
		reply.Refused = obstacle.Error()
	}
	for ip, at := range sites {
		reply.MACs[ip], routes[ip] = at.mac, route{at, o.MACs[ip]}
		if !slices.Contains(o.Probes, ip) {
			continue
		}
		if err := s.sendProbe(ip, routes[ip], o.Move); err != nil {
			return acceptance{}, fmt.Errorf("send a probe on %s: %w", at.name, err)
		}
	}
	if o.Group == "" {
		return reply, nil
	}
	defer s.Notify() // the arrival expires
	s.tickles.dropShared(o.Group)
	if err := s.rememberOwn(o, routes); err != nil {
		return acceptance{}, err
	}
	return reply, s.relays.arrive(o.Group, &arrival{from: s.cfg.Node.Caller(ctx), move: o.Move, chained: o.Chained, routes: routes})
}

// rememberOwn keeps the guard from relaying the connections that still drain here when their addresses
// return. It finds sockets by itself, but no translated connection.
func (s *Service) rememberOwn(o offer, routes map[netip.Addr]route) error {
	if !s.relays.progress(o.Group).Busy {
		return nil
	}
	conns, _, err := s.cfg.Kernel.Translated(slices.Collect(maps.Keys(routes)))
	for c := range tcpconn.Paced(conns) {
		if err := s.cfg.Kernel.Remember(c.Remote, c.Local, uint64(o.Move)); err != nil {
			return err
		}
	}
	return err
}

func (s *Service) sendProbe(ip netip.Addr, r route, nonce uint32) error {
	p, err := s.cfg.Kernel.OpenProber(r.link, tcpconn.Probe{From: r.mac, To: r.peer, Address: ip, Nonce: nonce})
	if err != nil {
		return err
	}
	defer s.background(func() { p.Close() })
	return p.Send(time.Now().Add(callWithin))
}

// Obstacles tests a move to each other member, and returns why drain_connections would not work.
func (s *Service) Obstacles(ctx context.Context) []string {
	if s == nil {
		return nil
	}
	addrs := slices.DeleteFunc(s.addresses(""), func(a Address) bool { return !a.drainsOnRequest() })
	if len(addrs) == 0 {
		return nil
	}
	peers := s.cfg.Node.Peers()
	found := make([]string, len(peers))
	var tests sync.WaitGroup
	for i, peer := range peers {
		tests.Go(func() {
			if _, err := s.negotiate(ctx, peer, offer{Move: rand.Uint32()}, addrs); err != nil {
				found[i] = err.Error()
			}
		})
	}
	tests.Wait()
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(why string) bool { return why == "" })
}

// addresses returns those of a group, or of all groups if it is "".
func (s *Service) addresses(group string) (all []Address) {
	if group != "" {
		return s.cfg.Node.Addresses(group)
	}
	for _, id := range s.cfg.Node.Groups() {
		all = append(all, s.cfg.Node.Addresses(id)...)
	}
	return all
}

func (s *Service) call(ctx context.Context, member, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	return s.cfg.Node.Call(ctx, member, path, in, out)
}
