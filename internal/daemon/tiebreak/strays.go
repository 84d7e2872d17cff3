package tiebreak

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/vip"
)

// The standby of a routed pair tells the owner of each second in which clients reach it. This file has the owner repair that.

const pathStray = "/peer/tiebreak-stray"

// A strayRequest names a group by its ID.
type strayRequest struct {
	Group string `json:"group"`
}

// reportStray tells the owner that a packet for a group's addresses has arrived, if this node is an idle standby that cannot answer it.
func (s *Service) reportStray(ctx context.Context, group string, addresses []netip.Addr) {
	g := s.keeper.Vote().Groups()[group]
	if g == nil || len(addresses) == 0 || !follows(g.View()) {
		return
	}
	if f := s.rivalryFacts(group, g.View()); f.Idle && !f.Owning && !s.mayAnswer(addresses) {
		s.tellPeer(ctx, pathStray, strayRequest{group})
	}
}

// mayAnswer reports whether this node may serve one of the addresses without owning it, as a real server does.
func (s *Service) mayAnswer(addresses []netip.Addr) bool {
	among := func(a netip.Addr) bool { return slices.Contains(addresses, a) }
	return slices.ContainsFunc(s.cfg.File().DirectServices(addresses), func(d config.DirectService) bool { return among(d.At.Addr()) }) ||
		slices.ContainsFunc(s.cfg.Links(), func(l vip.Link) bool { return hasAddress(l, among) })
}

func (s *Service) hearStray(_ context.Context, in strayRequest) (api.Done, error) {
	seen := s.traffic.of(in.Group)
	if !s.Routed() || !seen.Counted || !s.cfg.Owners.Tenure(in.Group).Owning {
		return api.Done{}, nil
	}
	name := s.node.GroupName(in.Group)
	owner := routed.Owner{Hooks: s.rivalry.hooks(name), Client: seen.last}
	s.rivalry.mu.Lock()
	next, repeat := s.rivalry.deliveries[in.Group].Stray(time.Now(), owner)
	s.rivalry.deliveries[in.Group] = next
	if r := s.rivalry.repeats[name]; r.asked && !r.urgent {
		r.urgent = true
		s.rivalry.repeats[name] = r
		defer s.cfg.Changed.Notify()
	}
	s.rivalry.mu.Unlock()
	if repeat {
		s.cfg.Log.Warn("the owner repeats its hooks for MASTER, because clients reach the standby", "group", name,
			"hint", "if this recurs, check why the master hook does not move the addresses")
		s.repeat(name, false)
	}
	return api.Done{}, nil
}

// Misdelivered names the groups that this node owns, and whose clients reach only its peer.
func (s *Service) Misdelivered() (names []string) {
	s.rivalry.mu.Lock()
	defer s.rivalry.mu.Unlock()
	for id, d := range s.rivalry.deliveries {
		if d.Wrong(time.Now(), s.traffic.of(id).last) {
			names = append(names, s.node.GroupName(id))
		}
	}
	slices.Sort(names)
	return names
}
