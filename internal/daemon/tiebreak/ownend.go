package tiebreak

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/netcard"
	"github.com/raftvip/raftvip/vip"
)

// ownEnd remembers this node's end of the way to its peer. It is not stored, so a restart ends a node's holding back.
type ownEnd struct {
	mu  sync.Mutex
	end cloud.LocalEndpoint
	// way is like end, but may be on a tunnel. returned is when it last ceased to be lost, or 0.
	way      cloud.LocalEndpoint
	returned time.Duration
	// unheardAt is when this process last found that it had no report of its peer, or 0.
	unheardAt time.Duration
	// examined is the index of the last interface that Env.IsCard has judged, and isCard the result.
	examined int
	isCard   bool
}

// followOwnEnd updates the end, and returns it. A lost end stays while it explains the peer's silence,
// although the node may advertise a substitute by then.
func (s *Service) followOwnEnd() cloud.LocalEndpoint {
	groups := s.keeper.Vote().Groups()
	o := &s.ownEnd
	o.mu.Lock()
	defer o.mu.Unlock()
	now, links := boottime.Now(), s.cfg.Links()
	if links == nil { // they could not be listed
		return o.end
	}
	o.end = o.end.See(now, links)
	wasLost := o.way.Lost
	o.way = o.way.See(now, links)
	if wasLost && !o.way.Lost {
		o.returned = now
	}
	for _, g := range groups {
		if o.end.Explains(now, g.View()) {
			return o.end
		}
	}
	o.end = cloud.LocalEndpoint{}
	addr, link, found := s.towardsPeer(links)
	if found && s.isCardLocked(link) {
		o.end = cloud.LocalEndpoint{Addr: addr, Link: link.Name}
	}
	if hearsPeer := !s.someGroup(func(_ string, v pair.View) bool { return v.Quiet() }); found && (hearsPeer || !o.way.Addr.IsValid()) {
		o.way = cloud.LocalEndpoint{Addr: addr, Link: link.Name}
	}
	return o.end
}

// listensFrom returns cloud.Role.ListensFrom.
func (s *Service) listensFrom(peer string) time.Duration {
	isHeard := slices.ContainsFunc(s.node.Reports(), func(r cluster.SeenReport) bool { return r.NodeID == peer })
	global, o := s.cfg.File().Global, &s.ownEnd
	o.mu.Lock()
	defer o.mu.Unlock()
	if !isHeard {
		o.unheardAt = boottime.Now()
	}
	return max(o.returned, endOfDelay(global, s.began, o.unheardAt))
}

// endOfDelay returns when the start-up delay ends, or 0. The delay is for a network that comes up late, so it ends when
// the peer is heard. The node still listens then, because the peer's first heartbeat may arrive after its first report.
func endOfDelay(global config.Global, began, unheardAt time.Duration) time.Duration {
	end := global.DelayAfterBoot
	if global.StartupDelay > 0 {
		end = max(end, began+global.StartupDelay)
	}
	return min(end, unheardAt)
}

// towardsPeer returns the local address at which the peer's packets arrive, if a running interface has it.
func (s *Service) towardsPeer(links []vip.Link) (netip.Addr, vip.Link, bool) {
	if advertised, err := netip.ParseAddrPort(s.node.Advertise()); err == nil {
		addr := advertised.Addr().Unmap().WithZone("")
		if link, found := cloud.RunningLink(links, addr); found {
			return addr, link, true
		}
	}
	// A host name or NAT hides that address, so the routes must tell.
	for _, peer := range s.node.Reached() {
		if addr, routed := s.cfg.SourceTowards(peer); routed {
			link, found := cloud.RunningLink(links, addr.WithZone(""))
			return addr.WithZone(""), link, found
		}
	}
	return netip.Addr{}, vip.Link{}, false
}

// isCardLocked rules out tunnels, which can go down with the peer.
func (s *Service) isCardLocked(link vip.Link) bool {
	o, judge := &s.ownEnd, s.cfg.IsCard
	if o.examined == link.Index {
		return o.isCard
	}
	if judge == nil {
		judge = netcard.Is
	}
	isCard, err := judge(link.Index)
	if err != nil {
		s.cfg.Log.Debug("cannot examine the interface towards the peer", "interface", link.Name, "error", err)
		return false
	}
	o.examined, o.isCard = link.Index, isCard
	return isCard
}

// mayHaveDirectCable reports whether the provider lets a cable join the machines. Its carrier ends with the peer's power.
func (s *Service) mayHaveDirectCable() bool {
	known := s.node.LastKnownState()
	file := s.cfg.File().Under(known.Settings)
	index := file.Index()
	allows := func(by config.Announcer) bool {
		return by.Kind == config.AnnounceCloud && message.CloudDrivers[file.CloudOf(by).Settings.Driver].DirectCables
	}
	for _, in := range known.Instances {
		for _, a := range in.Addresses {
			if slices.ContainsFunc(index.Announcers(in.Name, a.Prefix.Addr(), a.Dev), allows) {
				return true
			}
		}
	}
	return false
}

// roleInCloud returns this node's role in a group.
func (s *Service) roleInCloud(group string) cloud.Role {
	roleIn := s.cfg.Owners.RoleInCloud
	if s.Routed() {
		roleIn = s.cfg.Owners.RoleRouted
	}
	role := roleIn(group)
	if g := s.keeper.Vote().Groups()[group]; g != nil {
		end := s.followOwnEnd()
		if peer, _ := s.peer(); role.Routed {
			role.ListensFrom, role.Traffic = s.listensFrom(peer.ID), s.traffic.of(group).Traffic
			role.Rival, role.LowerID = s.claims.rival(group, g.View().Promise), s.node.Self().NodeID < peer.ID
		}
		// Any routed pair may have a direct cable. While that is down, the tracking of the interface decides, as in keepalived.
		mayBeCable := role.Routed && end.Lost || s.mayHaveDirectCable()
		role.EndLost = end.Explains(boottime.Now(), g.View()) && !mayBeCable
	}
	return role
}

// describeLoss says what has happened to a lost end.
func describeLoss(e cloud.LocalEndpoint, peer string) string {
	if e.Lost {
		return fmt.Sprintf("its interface %s towards %s is down or has lost %s", e.Link, peer, e.Addr)
	}
	return fmt.Sprintf("its interface %s towards %s has only just returned", e.Link, peer)
}
