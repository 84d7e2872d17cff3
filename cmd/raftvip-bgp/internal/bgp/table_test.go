package bgp

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// TestRouteTableFollowsOwnership follows two addresses of an instance through an owner's life.
func TestRouteTableFollowsOwnership(t *testing.T) {
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")
	lease := make(map[uint64]time.Duration) // by epoch
	now := time.Now()
	tab := table{linger: time.Second, routes: make(map[netip.Addr]*route)}
	own := func(epoch uint64, all ...netip.Addr) func() []netip.Addr {
		return func() []netip.Addr {
			return tab.own(route{group: "g", instance: "WEB", epoch: epoch, lease: func() time.Duration { return lease[epoch] }}, all)
		}
	}
	step := func() []netip.Addr {
		gone, _ := tab.step(now)
		return gone
	}
	for _, s := range []struct {
		name  string
		after time.Duration
		lease map[uint64]time.Duration
		do    func() []netip.Addr
		want  []netip.Addr
	}{
		{"owned", 0, map[uint64]time.Duration{5: time.Second}, own(5, a, b), []netip.Addr{a, b}},
		{"asked again", 0, nil, own(5, a, b), nil},
		{"one was removed from the configuration", 0, nil, own(5, a), nil},
		{"it lingers", 0, nil, step, nil},
		{"and goes", time.Second, nil, step, []netip.Addr{b}},
		{"the lease ends", 0, map[uint64]time.Duration{5: 0}, step, nil},
		{"and is renewed in time", time.Second / 2, map[uint64]time.Duration{5: time.Second}, step, nil},
		{"and ends again", time.Second, map[uint64]time.Duration{5: 0}, step, nil},
		{"nearly gone", time.Second - 1, nil, step, nil},
		{"owned in a later epoch", 0, map[uint64]time.Duration{7: time.Second}, own(7, a), []netip.Addr{a}},
		{"which keeps it", time.Hour, nil, step, nil},
		{"another group gives it up", 0, nil, func() []netip.Addr { tab.release("other", "WEB", []netip.Addr{a}); return step() }, nil},
		{"the instance that had it does", 0, nil, func() []netip.Addr { tab.release("g", "OLD", []netip.Addr{a}); return step() }, nil},
		{"it is still announced", time.Hour, nil, step, nil},
		{"its own does", time.Hour, nil, func() []netip.Addr { tab.release("g", "WEB", []netip.Addr{a}); return step() }, nil},
		{"the lease is still there", time.Second, nil, step, []netip.Addr{a}},
	} {
		now = now.Add(s.after)
		for epoch, left := range s.lease {
			lease[epoch] = left
		}
		got := s.do()
		slices.SortFunc(got, netip.Addr.Compare)
		if !slices.Equal(got, s.want) {
			t.Errorf("%s: %v, not %v", s.name, got, s.want)
		}
	}
	if len(tab.routes) > 0 {
		t.Errorf("left: %v", tab.routes)
	}
}
