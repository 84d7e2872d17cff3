package connections

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/vip/guard"
)

// Depart prepares a planned move of a group while this node still owns it. Call done after the hand-over.
// The connections of a node with a fault do not drain, because their clients would not be served. Depart waits for
// the other node only if an address is to drain.
func (s *Service) Depart(group, to string, fault bool) (done func(moved bool)) {
	d := &departure{to: to, move: rand.Uint32(), until: make(map[netip.Addr]time.Duration), staying: make(map[netip.Addr]site)}
	run := &drain{Service: s, departure: d, group: group, term: s.cfg.Node.Role(group).Term + 1}
	override, overridden := s.overrides.get(group, s.cfg.Now())
	limit := func(a Address) time.Duration {
		if overridden {
			return override
		}
		return a.Drain
	}
	var draining []Address
	links, kind := interfaces(s.cfg.Kernel.Links()), s.cfg.Kernel.Kind()
	resets := kind == guard.BPFTCX || kind == guard.BPFClsact
	for _, a := range s.cfg.Node.Addresses(group) {
		if !a.Up || links.elsewhere(a) {
			continue
		}
		d.until[a.Addr()] = 0
		if at, err := links.siteOf(a); err == nil && resets {
			d.staying[a.Addr()] = at
			if isOff := a.Drain == 0 && !overridden && !fault; isOff {
				d.undrained = append(d.undrained, a.Addr())
			}
		}
		if limit(a) > 0 && !fault {
			draining = append(draining, a)
		}
	}
	if len(d.until) == 0 {
		return func(bool) {}
	}
	run.byDefault = !overridden && !slices.ContainsFunc(draining, Address.drainsOnRequest)
	if run.offered = len(draining) > 0; run.offered {
		d.routes, run.obstacle = s.negotiate(context.Background(), to, offer{Group: group, Move: d.move, Chained: s.relays.chain(group, to)}, draining)
	}
	now, longest := s.cfg.Now(), time.Duration(0)
	for _, a := range draining {
		if r, drains := d.routes[a.Addr()]; drains {
			d.staying[a.Addr()] = r.site
			d.until[a.Addr()], longest = now+limit(a), max(longest, limit(a))
			d.shown.Until = time.Now().Add(longest)
		}
	}
	d.deciding = len(d.routes) > 0 && len(s.cfg.Node.Tracked(group)) > 0
	run.hasServices = d.deciding
	s.mu.Lock()
	clear(s.reloads)
	s.mu.Unlock()
	if err := s.relays.change(group, func(g *groupRelays) { g.out = d }); err != nil {
		run.obstacle = err
		s.relays.update(group, func(*groupRelays) { d.routes = nil })
	}
	return func(moved bool) {
		if !moved {
			run.leave() // the target's arrival expires
			return
		}
		s.overrides.clear(group)
		run.movedAt = s.cfg.Now()
		s.background(run.run)
	}
}

// overrideFor is how long an operator's duration waits for its move.
const overrideFor = 15 * time.Second

// Override replaces drain_connections in the next move of a group that this node owns, or of all such
// groups if group is "". A nil limit withdraws that.
func (s *Service) Override(group string, limit *time.Duration) {
	if s == nil {
		return
	}
	for _, id := range s.cfg.Node.Groups() {
		switch {
		case group != "" && group != id:
		case limit != nil && s.cfg.Node.Role(id).Leading:
			s.overrides.set(id, override{*limit, s.cfg.Now() + overrideFor})
		default:
			s.overrides.clear(id)
		}
	}
}

type override struct{ limit, until time.Duration }

type overrides struct {
	mu      sync.Mutex
	byGroup map[string]override
}

func (o *overrides) set(group string, to override) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.byGroup[group] = to
}

func (o *overrides) clear(group string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byGroup, group)
}

func (o *overrides) get(group string, now time.Duration) (limit time.Duration, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byGroup[group].limit, now < o.byGroup[group].until
}
