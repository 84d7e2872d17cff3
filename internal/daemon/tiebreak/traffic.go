package tiebreak

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/sys/arrivals"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Under tiebreak routed, only the packets show where the network delivers. This file counts the seconds in which they arrive.

// watchAgainAfter is the pause after a socket has failed.
const watchAgainAfter = 10 * time.Second

// remoteHosts stand for any distant machine in a lookup of the routes. Nothing is sent to them (RFC 5737, RFC 3849).
var remoteHosts = []string{"203.0.113.255:9", "[2001:db8:ffff::1]:9"}

// traffic has what has arrived for each watched group, by its ID.
type traffic struct {
	mu     sync.Mutex
	groups map[string]groupTraffic
}

type groupTraffic struct {
	cloud.Traffic
	last time.Time
}

func (t *traffic) of(group string) groupTraffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.groups[group]
}

func (t *traffic) update(group string, change func(*groupTraffic)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.groups[group]
	change(&g)
	t.groups[group] = g
}

// A watchKey names a group by its ID, and has arrivals.Filter.Answers.
type watchKey struct {
	group   string
	answers bool
}

// A groupWatch is a running watch.
type groupWatch struct {
	filter arrivals.Filter
	stop   func()
}

// watchTraffic keeps the watches for each group of a routed pair until ctx ends.
func (s *Service) watchTraffic(ctx context.Context) {
	woken := make(wait.Token, 1)
	s.cfg.Changed.Subscribe(woken)
	s.cfg.LinksChanged.Subscribe(woken)
	alarms := s.keeper.Vote().Alarms()
	watches, links := make(map[watchKey]groupWatch), make(map[int]bool)
	for {
		changed := s.keeper.Changed()
		var wanted map[watchKey]arrivals.Filter
		if ctx.Err() == nil && s.Routed() {
			wanted = s.trafficFilters(links)
		}
		for key, w := range watches {
			if filter, found := wanted[key]; !found || !filter.Equal(w.filter) {
				w.stop()
				delete(watches, key)
			}
		}
		var again <-chan time.Time
		for key, filter := range wanted {
			if _, found := watches[key]; !found {
				watches[key] = s.startWatch(ctx, key.group, filter)
			}
			if key.answers { // the peer's return wakes nobody
				again = time.After(arrivals.Window)
			}
		}
		if ctx.Err() != nil && len(watches) == 0 {
			return
		}
		select {
		case <-changed:
		case <-woken:
		case <-alarms:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// trafficFilters returns the filters of each group, and updates the links by which clients arrive.
// Watching the answers costs time for each packet that is sent, so it lasts only while the peer is missing.
func (s *Service) trafficFilters(links map[int]bool) map[watchKey]arrivals.Filter {
	s.addClientLinks(links)
	filters, indexes := make(map[watchKey]arrivals.Filter), slices.Sorted(maps.Keys(links))
	for id := range s.keeper.Vote().Groups() {
		addresses, hasWork := s.cfg.Owners.Work(id)
		if !hasWork {
			continue
		}
		filters[watchKey{id, false}] = arrivals.Filter{Links: indexes, To: addresses}
		if s.apart(id) {
			filters[watchKey{id, true}] = arrivals.Filter{Links: indexes, To: addresses, Answers: true}
		}
	}
	return filters
}

// addClientLinks adds the interfaces of the instances, of the addresses and of the default routes. Packets on any other may come from
// this machine's own containers. An interface stays in the set while it exists, because its route may return unnoticed.
func (s *Service) addClientLinks(set map[int]bool) {
	named, sources := make(map[string]bool), make(map[netip.Addr]bool)
	for _, in := range s.cfg.File().Instances {
		named[in.Interface] = true
	}
	for _, in := range s.node.LastKnownState().Instances {
		for _, a := range in.Addresses {
			named[a.Dev], sources[a.Prefix.Addr()] = true, true
		}
	}
	for _, host := range remoteHosts {
		if source, routed := s.cfg.SourceTowards(host); routed {
			sources[source] = true
		}
	}
	links := s.cfg.Links()
	if links == nil { // they could not be listed
		return
	}
	before := maps.Clone(set)
	clear(set)
	for _, l := range links {
		faces := before[l.Index] || named[l.Name] || hasAddress(l, func(a netip.Addr) bool { return sources[a] })
		if faces && !hasAddress(l, netip.Addr.IsLoopback) {
			set[l.Index] = true
		}
	}
}

func hasAddress(l vip.Link, matches func(netip.Addr) bool) bool {
	return slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return matches(a.Prefix.Addr()) })
}

func (s *Service) startWatch(ctx context.Context, group string, filter arrivals.Filter) groupWatch {
	ctx, cancel := context.WithCancel(ctx)
	watch := s.cfg.WatchArrivals
	if watch == nil {
		watch = arrivals.Watch
	}
	arrived := func() {
		if filter.Answers {
			s.traffic.update(group, func(g *groupTraffic) { g.Answered++ })
			return
		}
		s.traffic.update(group, func(g *groupTraffic) { g.Arrived, g.last = g.Arrived+1, time.Now() })
		s.reportStray(ctx, group, filter.To)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for logged := false; ctx.Err() == nil; logged = true {
			s.traffic.update(group, func(g *groupTraffic) { g.Counted, g.Addressless = true, len(filter.To) == 0 })
			err := watch(ctx, filter, arrived)
			if err == nil {
				return
			}
			s.traffic.update(group, func(g *groupTraffic) { g.Counted = false })
			if !logged {
				s.cfg.Log.Warn("cannot see whether clients reach this node, so the previous owner stays after a split", "group", group, "error", err,
					"hint", "give the daemon CAP_NET_RAW, and allow it packet sockets")
			}
			_ = wait.Sleep(ctx, watchAgainAfter) // the loop tests ctx
		}
	})
	return groupWatch{filter, func() { cancel(); running.Wait() }}
}
