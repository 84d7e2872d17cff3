package state

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestLinkLocalAddressOnSeveralLinks(t *testing.T) {
	in := func(name, group, vrrp string, addrs ...Address) Instance {
		return Instance{Name: name, Group: group, VRRP: vrrp, Addresses: addrs}
	}
	on := func(text, dev string) Address { return Address{Prefix: netip.MustParsePrefix(text), Dev: dev} }
	gateway := on("fe80::1/64", "")
	for _, tt := range []struct {
		name  string
		level int
		list  []Instance
		ok    bool
	}{
		{"the gateway of two LANs", 4, []Instance{in("a", "", "", gateway), in("b", "default", "", gateway)}, true},
		{"in one instance, with their interfaces", 4, []Instance{in("a", "", "", on("fe80::1/64", "eth1"), on("fe80::1/64", "eth2"))}, true},
		{"twice on one link", 4, []Instance{in("a", "", "", on("fe80::1/64", "eth1")), in("b", "", "", on("fe80::1/64", "eth1"))}, false},
		{"with an older member", 3, []Instance{in("a", "", "", gateway), in("b", "", "", gateway)}, false},
		{"two owners", 5, []Instance{in("a", "a", "", gateway), in("b", "b", "", gateway)}, true},
		{"two owners, with an older member", 4, []Instance{in("a", "a", "", gateway), in("b", "b", "", gateway)}, false},
		{"two owners, perhaps on one link", 5, []Instance{in("a", "a", "", gateway), in("b", "b", "", on("fe80::1/64", "eth1"))}, false},
		{"two virtual routers", 4, []Instance{in("a", "", "hybrid", gateway), in("b", "", "", gateway)}, false},
		{"no link-local one", 4, []Instance{in("a", "", "", on("2001:db8::1/64", "eth1")), in("b", "", "", on("2001:db8::1/64", "eth2"))}, false},
		{"IPv4", 4, []Instance{in("a", "", "", on("169.254.0.9/24", "eth1")), in("b", "", "", on("169.254.0.9/24", "eth2"))}, false},
	} {
		s := New()
		s.Level = tt.level
		if err := s.configure(Configuration{Instances: tt.list}); (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
	s := New()
	s.Level = 4
	s.Instances = []Instance{in("a", "", "", on("fe80::1/64", "eth1"))}
	if err := s.addVIP(VIPCommand{Instance: "a", Address: on("fe80::1/64", "eth1")}); err == nil {
		t.Error("added twice")
	}
	if err := s.addVIP(VIPCommand{Instance: "a", Address: on("fe80::1/64", "eth2")}); err != nil {
		t.Error(err)
	}
	if err := s.delVIP(netip.MustParseAddr("fe80::1")); err == nil {
		t.Error("deleted one of two")
	}
	if err := s.delVIP(netip.MustParseAddr("fe80::1%eth1")); err != nil || len(s.Instances[0].Addresses) != 1 || s.Instances[0].Addresses[0].Dev != "eth2" {
		t.Errorf("%v, left %v", err, s.Instances)
	}
}

// TestLinkLocalAddressHasOneGroupPerLink: what one group has on a link, no other group has there, also
// where the link has got another name.
func TestLinkLocalAddressHasOneGroupPerLink(t *testing.T) {
	g := grouped(t)
	// put gives each instance, "NAME GROUP", the gateway of its LAN.
	put := func(instances ...string) {
		t.Helper()
		var all []Instance
		for _, text := range instances {
			name, group, _ := strings.Cut(text, " ")
			all = append(all, Instance{Name: name, Group: group, Addresses: []Address{{Prefix: netip.MustParsePrefix("fe80::1/64")}}})
		}
		g.do(Command{Configure: &Configuration{Instances: all}, Voters: []string{"n1", "n2"}})
	}
	want := func(what string, has ...string) {
		t.Helper()
		var got []string
		for _, id := range g.GroupIDs() {
			for _, in := range g.ListOf(id) {
				if len(in.Addresses) > 0 {
					got = append(got, in.Name+" "+g.GroupName(id))
				}
			}
		}
		if !slices.Equal(got, has) {
			t.Errorf("%s: %q, want %q (holders %v)", what, got, has, g.Holders)
		}
	}
	free := func(group string) {
		t.Helper()
		if err := g.freed(group, g.Version); err != nil {
			t.Error(err)
		}
	}
	put("lan1 a", "lan2 b")
	want("two owners", "lan1 a", "lan2 b")
	put("lan1 b", "lan2 a")
	want("exchanged", []string{}...)
	free("a")
	want("a is done", "lan1 b")
	free("b")
	want("both are done", "lan2 a", "lan1 b")
	put("lan2 a", "lan3 c")
	want("lan1 may be lan3 now", "lan2 a")
	free("b")
	want("b is done", "lan2 a", "lan3 c")

	// The keys of an older level name no links.
	s := g.State.clone()
	s.Level = 4
	a, _ := s.GroupByName("a")
	s.Instances = s.Instances[:1]
	s.Holders = map[netip.Addr]Holder{netip.MustParseAddr("fe80::1"): {Group: a}}
	s, err := s.Apply(Command{Raise: &RaiseCommand{Level: 5, Nodes: slices.Collect(maps.Keys(s.Nodes))}}, g.index+1)
	if h := s.Holders[netip.MustParseAddr("fe80::1%instance lan2")]; err != nil || len(s.Holders) != 1 || h.Group != a || h.Leaving != 0 {
		t.Errorf("after the level is raised: %v, %v", s.Holders, err)
	}
}
