package bgp

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/apiutil"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/osrg/gobgp/v4/pkg/server"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A speaker is this node's BGP router. It announces only routes to itself. It opens every session
// itself, so it listens on no port.
type speaker struct {
	server   *server.BgpServer
	settings message.BGP
	common   []bgp.PathAttributeInterface // of each route
	sessions *sessions
	log      *log.Logger

	cancel context.CancelFunc
	ended  chan struct{} // closed when keep has returned
}

// startSpeaker begins to open the sessions.
func startSpeaker(s message.BGP, log *log.Logger) (*speaker, error) {
	common, err := communities(s.Communities)
	if err != nil {
		return nil, &message.Error{Class: message.Config, Text: err.Error()}
	}
	id := s.RouterID
	if !id.IsValid() {
		if id, err = routerID(s.Neighbors); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	sp := &speaker{settings: s, common: common, sessions: newSessions(s.Neighbors), log: log, cancel: cancel, ended: make(chan struct{})}
	sp.server = server.NewBgpServer(server.LoggerOption(slog.New(&tap{sessions: sp.sessions, log: log}), nil))
	go sp.server.Serve()
	begin := func() error {
		err := sp.server.StartBgp(ctx, &api.StartBgpRequest{Global: &api.Global{Asn: s.LocalAS, RouterId: id.String(), ListenPort: -1}})
		if err != nil {
			return err
		}
		if err := sp.onlyOwnRoutes(ctx); err != nil {
			return err
		}
		return sp.server.WatchEvent(ctx, server.WatchEventMessageCallbacks{
			OnPeerUpdate: func(*apiutil.WatchEventMessage_PeerEvent, time.Time) { sp.sessions.recheck() },
		}, server.WatchPeer())
	}
	if err := begin(); err != nil {
		cancel()
		sp.server.Stop()
		return nil, fmt.Errorf("start BGP: %w", err)
	}
	go func() {
		defer close(sp.ended)
		sp.keep(ctx)
	}()
	return sp, nil
}

// onlyOwnRoutes sets a policy that imports nothing and exports only routes to this node.
func (s *speaker) onlyOwnRoutes(ctx context.Context) error {
	own := &api.Policy{Name: "own", Statements: []*api.Statement{{
		Name:       "own",
		Conditions: &api.Conditions{RouteType: api.Conditions_ROUTE_TYPE_LOCAL},
		Actions:    &api.Actions{RouteAction: api.RouteAction_ROUTE_ACTION_ACCEPT},
	}}}
	if err := s.server.AddPolicy(ctx, &api.AddPolicyRequest{Policy: own}); err != nil {
		return err
	}
	for _, d := range []api.PolicyDirection{api.PolicyDirection_POLICY_DIRECTION_IMPORT, api.PolicyDirection_POLICY_DIRECTION_EXPORT} {
		err := s.server.SetPolicyAssignment(ctx, &api.SetPolicyAssignmentRequest{Assignment: &api.PolicyAssignment{
			Direction: d, Policies: []*api.Policy{own}, DefaultAction: api.RouteAction_ROUTE_ACTION_REJECT,
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

// stop ends all sessions, which withdraws all routes.
func (s *speaker) stop() {
	s.cancel()
	<-s.ended
	s.server.Stop()
}

// announce advertises to all neighbors an address that this node owns in an epoch.
func (s *speaker) announce(a netip.Addr, epoch uint64) error {
	p, err := pathTo(a)
	if err != nil {
		return fmt.Errorf("announce %v: %w", a, err)
	}
	p.Attrs = append(append(p.Attrs, preferences(s.settings.PreferEpoch, epoch)...), s.common...)
	if _, err := s.server.AddPath(apiutil.AddPathRequest{Paths: []*apiutil.Path{p}}); err != nil {
		return fmt.Errorf("announce %v: %w", a, err)
	}
	return nil
}

// withdraw withdraws the route to an address.
func (s *speaker) withdraw(a netip.Addr) error {
	p, err := pathTo(a)
	if err == nil {
		err = s.server.DeletePath(apiutil.DeletePathRequest{Paths: []*apiutil.Path{p}})
	}
	if err != nil {
		return fmt.Errorf("withdraw %v: %w", a, err)
	}
	return nil
}

// pathTo is a route to one address of this node. Its next hop is filled in for each neighbor:
// the address of this node in the session.
func pathTo(a netip.Addr) (*apiutil.Path, error) {
	nlri, err := bgp.NewIPAddrPrefix(netip.PrefixFrom(a, a.BitLen()))
	if err != nil {
		return nil, err
	}
	p := &apiutil.Path{Nlri: nlri, Family: familyOf(a), Age: time.Now().Unix(), Attrs: []bgp.PathAttributeInterface{bgp.NewPathAttributeOrigin(bgp.BGP_ORIGIN_ATTR_TYPE_IGP)}}
	var next bgp.PathAttributeInterface
	if a.Is4() {
		next, err = bgp.NewPathAttributeNextHop(netip.IPv4Unspecified())
	} else {
		next, err = bgp.NewPathAttributeMpReachNLRI(bgp.RF_IPv6_UC, []bgp.PathNLRI{{NLRI: nlri}}, netip.IPv6Unspecified())
	}
	p.Attrs = append(p.Attrs, next)
	return p, err
}

func familyOf(a netip.Addr) bgp.Family {
	if a.Is4() {
		return bgp.RF_IPv4_UC
	}
	return bgp.RF_IPv6_UC
}

// holder returns the other node that a neighbor routes one of the addresses to, or "". A router
// advertises a route to this node if it prefers that route to this node's own. The next hop names
// the holder if the three share a subnet.
func (s *speaker) holder(all []netip.Addr) string {
	own, _ := net.InterfaceAddrs() // none: what leads here is taken for another's
	for _, one := range s.sessions.list() {
		if one.Link() != "" {
			continue // on a link of its own, the next hop is always the router
		}
		for _, a := range all {
			next := s.nextHop(one.Address, a)
			router := slices.ContainsFunc(s.settings.Neighbors, func(n message.Neighbor) bool { return n.Address == next })
			here := slices.ContainsFunc(own, func(o net.Addr) bool { return o.(*net.IPNet).IP.Equal(next.AsSlice()) })
			if next.IsValid() && !router && !here {
				return next.String()
			}
		}
	}
	return ""
}

// nextHop returns the next hop that a neighbor advertised for an address, or the zero value.
func (s *speaker) nextHop(neighbor, a netip.Addr) (next netip.Addr) {
	told := apiutil.ListPathRequest{
		TableType: api.TableType_TABLE_TYPE_ADJ_IN, Name: neighbor.String(), Family: familyOf(a),
		Prefixes: []*apiutil.LookupPrefix{{Prefix: netip.PrefixFrom(a, a.BitLen()).String()}},
	}
	// The only error is that there is no such session.
	_ = s.server.ListPath(told, func(_ bgp.NLRI, paths []*apiutil.Path) {
		for _, p := range paths {
			for _, attr := range p.Attrs {
				switch attr := attr.(type) {
				case *bgp.PathAttributeNextHop:
					next = attr.Value
				case *bgp.PathAttributeMpReachNLRI:
					next = attr.Nexthop
				}
			}
		}
	})
	return next
}

// routerID derives a BGP identifier from this node's address in the first session. An IPv4 address
// is used as it is. An IPv6 address is reduced to 4 bytes that routers accept (RFC 6286).
func routerID(all []message.Neighbor) (netip.Addr, error) {
	if len(all) == 0 {
		return netip.Addr{}, &message.Error{Class: message.Config, Text: "no neighbor"}
	}
	first := all[max(slices.IndexFunc(all, func(n message.Neighbor) bool { return n.Address.Is4() }), 0)]
	source := first.Source
	if name := first.Link(); name != "" {
		// The MAC address is known even while the link is down.
		link, err := net.InterfaceByName(name)
		if err != nil || len(link.HardwareAddr) == 0 {
			return netip.Addr{}, fmt.Errorf("interface %s is missing or has no MAC address; correct the neighbor, or set router_id", name)
		}
		return hashedID(link.HardwareAddr), nil
	}
	if !source.IsValid() {
		// Nothing is sent: this asks the routing table.
		c, err := net.Dial("udp", net.JoinHostPort(first.Address.String(), strconv.Itoa(int(first.Port))))
		if err != nil {
			return netip.Addr{}, fmt.Errorf("find the route to neighbor %v: %w", first.Address, errors.Unwrap(err))
		}
		source = c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		_ = c.Close()
	}
	if source.Is4() {
		return source, nil
	}
	return hashedID(source.AsSlice()), nil
}

func hashedID(unique []byte) netip.Addr {
	h := fnv.New32a()
	_, _ = h.Write(unique)
	b := h.Sum(nil)
	b[0] = b[0]%223 + 1 // 224 and above are no addresses of routers
	return netip.AddrFrom4([4]byte(b))
}
