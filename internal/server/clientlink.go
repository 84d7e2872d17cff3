package server

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
)

const (
	// maxAsked limits the interfaces that doctor probes, and askWithin the time for it.
	maxAsked  = 4
	askWithin = 2 * time.Second
)

// clientLinkProblems checks the interfaces of the virtual addresses, which face the clients. It
// reports addresses without a suitable interface, and probes which machine replies for them.
func (srv *Server) clientLinkProblems(ctx context.Context) (out []doctor.Problem) {
	s := srv.Node.State()
	placements := srv.Resolver.ResolveWithVMACs(s.Instances)
	instances := instancesByAddress(s)
	ask := make(map[string]netip.Addr)
	virtual := make(map[netip.Addr]string) // interfaces with a virtual MAC address
	index := srv.file().Index()
	for _, p := range placements {
		if index.Delivery(p.Instance, p.Address.Prefix.Addr(), p.Given).ByAPI() && p.Err == nil {
			continue // neither ARP nor a subnet delivers it
		}
		if p.Base != "" {
			virtual[p.Address.Prefix.Addr()] = p.Link
		}
		link := p.Carrier()
		if isRouted(s) && p.Err == nil {
			continue // a hook or a routing protocol delivers it
		}
		t := doctor.Problem{Interface: link, Do: "set the interface of the address with dev in the node's configuration file"}
		if i := instances[p.Address.Prefix.Addr()]; p.Err == nil && p.Warning == "" && i.VRRP == "" { // a VRRP master may have the others
			if _, asked := ask[link]; !asked && len(ask) < maxAsked && resolvesNeighbours(link, srv.Links.Current()) {
				ask[link] = p.Address.Prefix.Addr()
			}
		}
		switch {
		case p.Err != nil:
			t.Serious, t.Seen = true, p.Err.Error()
		case p.Warning != "":
			t.Seen = fmt.Sprintf("%s: %s", p.Address.Prefix.Addr(), p.Warning)
		case offSubnet(p.Address, link, srv.Links.Current()) != "":
			t.Seen = offSubnet(p.Address, link, srv.Links.Current())
			t.Do = "if a router has a route to this address, ignore this warning; otherwise choose an address in the interface's subnet, or another interface"
		default:
			continue
		}
		if len(out) < maxProblems/2 {
			out = append(out, t)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for link, ip := range ask {
		in := instances[ip]
		owner, macs := "", []string(nil)
		var moved func() bool
		for _, t := range srv.groups() {
			if in.Group == t.Name {
				term := t.Group.Status().Term
				moved = func() bool { return t.Group.Status().Term != term }
				owner, macs = srv.remoteOwner(t, s)
			}
		}
		if owner == "" {
			continue
		}
		for _, l := range srv.Links.Current() {
			if l.Name == virtual[ip] { // the owner replies from the same virtual MAC address
				macs = append(slices.Clip(macs), l.MAC.String())
			}
		}
		all.Go(func() {
			mac, found, err := srv.Host.ProbeConflict(ctx, link, ip)
			if err != nil {
				return // the interface's own checks say more
			}
			if t, bad := judgeProbeReply(owner, macs, link, ip, mac, found); bad && !moved() && !srv.networkHidesOwner(ctx, link, ip, mac) {
				mu.Lock()
				defer mu.Unlock()
				out = append(out, t)
			}
		})
	}
	all.Wait()
	return out
}

// networkHidesOwner reports whether the network itself has dropped a probe, or has answered it from mac.
func (srv *Server) networkHidesOwner(ctx context.Context, link string, ip netip.Addr, mac net.HardwareAddr) bool {
	if mac == nil {
		return filtersARP(srv.tiebreak())
	}
	return conflict.NetworkHasAnswered(ctx, srv.Host, srv.Links.Current(), link, ip, mac)
}

// resolvesNeighbours reports whether ARP and NDP work on a link, unlike on a tunnel or the loopback.
func resolvesNeighbours(link string, links []vip.Link) bool {
	return slices.ContainsFunc(links, func(l vip.Link) bool { return l.Name == link && len(l.MAC) > 0 && !l.NoARP })
}

// remoteOwner returns the owner of a group and the MAC addresses that it announces from. The name
// is "" if no other member is the owner or it has not reported its MAC addresses.
func (srv *Server) remoteOwner(t GroupView, s *state.State) (name string, macs []string) {
	leader := t.Group.Status().LeaderID
	h := srv.reports()[leader].In(t.ID)
	if leader == srv.Node.Self().NodeID || !h.Owning || h.Age > aliveAge || len(h.ClientMACs) == 0 || len(h.ClientMACs) >= placement.MaxMACs {
		return "", nil
	}
	return s.Nodes[leader].Name, h.ClientMACs
}

// judgeProbeReply checks the reply to a probe against the owner's MAC addresses.
func judgeProbeReply(owner string, macs []string, link string, ip netip.Addr, mac net.HardwareAddr, found bool) (t doctor.Problem, bad bool) {
	t.Interface = link
	switch {
	case !found:
		t.Seen = fmt.Sprintf("%s gets no ARP or NDP reply on this interface, although %s owns it", ip, owner)
		t.Do = "check that this interface is on the same network as " + owner + ", and that nothing between the two nodes drops ARP or NDP"
	case !slices.Contains(macs, mac.String()):
		t.Serious = true
		t.Seen = fmt.Sprintf("%s replies for %s on this interface, but %s has the address on another interface (%s), so its announcements do not reach this network", mac, ip, owner, strings.Join(macs, ", "))
		t.Do = "set the right interface with dev in the configuration file of " + owner
	default:
		return t, false
	}
	return t, true
}
