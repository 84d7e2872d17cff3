package diagnose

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
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/vip"
)

const (
	// maxAsked limits the interfaces that doctor probes, and askWithin the time for it.
	maxAsked  = 4
	askWithin = 2 * time.Second
)

// clientLinkProblems checks the interfaces of the virtual addresses, which face the clients. It
// reports addresses without a suitable interface, and probes which machine replies for them.
func (sc *SelfCheck) clientLinkProblems(ctx context.Context) (out []doctor.Problem) {
	s := sc.Node.State()
	placements := sc.Resolver.ResolveWithVMACs(s.Instances)
	instances := view.InstancesByAddress(s)
	ask := make(map[string]netip.Addr)
	virtual := make(map[netip.Addr]string) // interfaces with a virtual MAC address
	index := sc.View.File().Index()
	for _, p := range placements {
		if index.Delivery(p.Instance, p.Address.Prefix.Addr(), p.Given).ByAPI() && p.Err == nil {
			continue // neither ARP nor a subnet delivers it
		}
		if p.Base != "" {
			virtual[p.Address.Prefix.Addr()] = p.Link
		}
		link := p.Carrier()
		if view.IsRouted(s) && p.Err == nil {
			continue // a hook or a routing protocol delivers it
		}
		t := doctor.Problem{Interface: link, Do: "set the interface of the address with dev in the node's configuration file"}
		if i := instances[p.Address.Prefix.Addr()]; p.Err == nil && p.Warning == "" && i.VRRP == "" { // a VRRP master may have the others
			if _, asked := ask[link]; !asked && len(ask) < maxAsked && resolvesNeighbours(link, sc.Links.Current()) {
				ask[link] = p.Address.Prefix.Addr()
			}
		}
		switch {
		case p.Err != nil:
			t.Serious, t.Seen = true, p.Err.Error()
		case p.Warning != "":
			t.Seen = fmt.Sprintf("%s: %s", p.Address.Prefix.Addr(), p.Warning)
		case preflight.OffSubnet(p.Address, link, sc.Links.Current()) != "":
			t.Seen = preflight.OffSubnet(p.Address, link, sc.Links.Current())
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
		for _, t := range sc.View.Groups() {
			if in.Group == t.Name {
				term := t.Raft.Status().Term
				moved = func() bool { return t.Raft.Status().Term != term }
				owner, macs = sc.remoteOwner(t, s)
			}
		}
		if owner == "" {
			continue
		}
		for _, l := range sc.Links.Current() {
			if l.Name == virtual[ip] { // the owner replies from the same virtual MAC address
				macs = append(slices.Clip(macs), l.MAC.String())
			}
		}
		all.Go(func() {
			mac, found, err := sc.Host.ProbeConflict(ctx, link, ip)
			if err != nil {
				return // the interface's own checks say more
			}
			if t, bad := judgeProbeReply(owner, macs, link, ip, mac, found); bad && !moved() && !sc.networkHidesOwner(ctx, link, ip, mac) {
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
func (sc *SelfCheck) networkHidesOwner(ctx context.Context, link string, ip netip.Addr, mac net.HardwareAddr) bool {
	if mac == nil {
		return view.FiltersARP(sc.View.Tiebreak())
	}
	return conflict.NetworkHasAnswered(ctx, sc.Host, sc.Links.Current(), link, ip, mac)
}

// resolvesNeighbours reports whether ARP and NDP work on a link, unlike on a tunnel or the loopback.
func resolvesNeighbours(link string, links []vip.Link) bool {
	return slices.ContainsFunc(links, func(l vip.Link) bool { return l.Name == link && len(l.MAC) > 0 && !l.NoARP })
}

// remoteOwner returns the owner of a group and the MAC addresses that it announces from. The name
// is "" if no other member is the owner or it has not reported its MAC addresses.
func (sc *SelfCheck) remoteOwner(t view.Group, s *state.State) (name string, macs []string) {
	leader := t.Raft.Status().LeaderID
	h := sc.View.Reports()[leader].In(t.ID)
	if leader == sc.Node.Self().NodeID || !h.Owning || h.Age > view.AliveAge || len(h.ClientMACs) == 0 || len(h.ClientMACs) >= placement.MaxMACs {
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

// localRouteProblems names the routes that make this node answer for a virtual address as a standby. The
// guard silences them only on the address's own link, and only while it is in the kernel.
func (sc *SelfCheck) localRouteProblems() (out []doctor.Problem) {
	for _, addr := range sc.Node.LastKnownState().VirtualAddresses() {
		if route, found := sc.Host.LocalRoute(addr); found {
			out = append(out, doctor.Problem{
				Serious: true, Seen: fmt.Sprintf("a route of type local covers %s, so as a standby this node answers for it wherever the guard does not reach, as for its own programs", addr),
				Do: "remove the route from the network configuration, and run: ip route del " + route,
			})
		}
	}
	return out
}
