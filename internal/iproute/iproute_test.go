package iproute

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func names(t *testing.T) Names {
	t.Helper()
	return Files(fstest.MapFS{
		"etc/iproute2/rt_tables":             {Data: []byte("# reserved\n255 local\n100\tlb # ours\n")},
		"etc/iproute2/rt_tables.d/more.conf": {Data: []byte("0x65 more\nx bad\n")},
		"usr/share/iproute2/rt_dsfield":      {Data: []byte("0x10 lowdelay\n")},
		"etc/iproute2/rt_realms":             {Data: []byte("7 dmz\n")},
	})
}

func addr(s string) netip.Addr         { return netip.MustParseAddr(s) }
func pfx(s string) netip.Prefix        { return netip.MustParsePrefix(s) }
func via(a, dev string) Hop            { return Hop{Via: addr(a), Dev: dev, Weight: 1} }
func route(dst string, h ...Hop) Route { return Route{Type: unicast, Dst: pfx(dst), Hops: h} }

func TestParseRoute(t *testing.T) {
	with := func(r Route, change func(*Route)) Route { change(&r); return r }
	for text, want := range map[string]Route{
		"default via 10.0.0.254":                             route("0.0.0.0/0", via("10.0.0.254", "")),
		"default via fd00::1":                                route("::/0", via("fd00::1", "")),
		"default6 dev eth0":                                  route("::/0", Hop{Dev: "eth0", Weight: 1}),
		"src 10.0.0.100 to 10.1.0.0/16 gw 10.0.0.1 dev eth0": with(route("10.1.0.0/16", via("10.0.0.1", "eth0")), func(r *Route) { r.Source = addr("10.0.0.100") }),
		"10.1.2.3 via 10.0.0.1 table lb":                     with(route("10.1.2.3/32", via("10.0.0.1", "")), func(r *Route) { r.Table = 100 }),
		"10.1.0.0/16 via 10.0.0.1 table more":                with(route("10.1.0.0/16", via("10.0.0.1", "")), func(r *Route) { r.Table = 101 }),
		"10.1.0.0/16 dev eth0 vrf blue":                      with(route("10.1.0.0/16", Hop{Dev: "eth0", Weight: 1}), func(r *Route) { r.VRF = "blue" }),
		"blackhole 10.1.0.0/16 metric 7 no_track":            {Type: 6, Dst: pfx("10.1.0.0/16"), Metric: 7, Tracking: Tracking{NoTrack: true}},
		"local 10.1.0.1 dev eth0":                            with(route("10.1.0.1/32", Hop{Dev: "eth0", Weight: 1}), func(r *Route) { r.Type, r.Scope = local, scopeHost }),
		"10.1.0.0/16 via 10.0.0.1 or 10.0.0.2 dev e0":        route("10.1.0.0/16", via("10.0.0.1", "e0"), via("10.0.0.2", "e0")),
		"10.1.0.0/16 nexthop via 10.0.0.1 dev e0 weight 3 nexthop via 10.0.0.2 onlink realms dmz append": with(
			route("10.1.0.0/16", Hop{Via: addr("10.0.0.1"), Dev: "e0", Weight: 3}, Hop{Via: addr("10.0.0.2"), Onlink: true, Weight: 1, Realms: 7}),
			func(r *Route) { r.Order = Append }),
		"10.1.0.0/16 via inet6 fe80::1 dev e0 add": with(route("10.1.0.0/16", via("fe80::1", "e0")), func(r *Route) { r.Order = Add }),
		"10.1.0.0/16 dev e0 tos lowdelay scope link realms 1/dmz mtu lock 1400 rtt 100ms rttvar 50 rto_min 1s features ecn congctl lock bbr track_group G": with(
			route("10.1.0.0/16", Hop{Dev: "e0", Weight: 1}), func(r *Route) {
				r.TOS, r.Scope, r.Realms, r.TrackGroup = 0x10, 253, 1<<16|7, "G"
				r.Metrics = []Metric{{2, 1400}, {4, 800}, {5, 50}, {13, 1000}, {12, 1}}
				r.Locked, r.Congestion = 1<<2|1<<16, "bbr"
			}),
		"fd01::/64 from fd02::/64 via fd00::1 expires 60 pref low": with(route("fd01::/64", via("fd00::1", "")), func(r *Route) {
			r.From, r.Expires, r.Preference = pfx("fd02::/64"), time.Minute, 3
		}),
	} {
		got, warnings, err := ParseRoute(strings.Fields(text), names(t))
		want.Text = text
		if err != nil || len(warnings) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v %q %v\nwant %+v", text, got, warnings, err, want)
		}
	}
}

func TestParseRule(t *testing.T) {
	four, group := uint32(4), uint32(5)
	for text, want := range map[string]Rule{
		"from 10.0.0.100 table lb priority 5": {Action: ToTable, From: pfx("10.0.0.100/32"), Table: 100, Priority: 5, Prioritized: true},
		"inet6 table 1000":                    {Action: ToTable, IPv6: true, Table: 1000},
		"not from fd00::1/64 to any lookup 7": {Action: ToTable, IPv6: true, Not: true, From: pfx("fd00::/64"), Table: 7},
		"fwmark 0x10/0xff iif e0 oif e1 goto 9 preference 8": {
			Action: Goto, Goto: 9, Mark: 16, Mask: 255, HasMark: true, Incoming: "e0", Outgoing: "e1", Priority: 8, Prioritized: true},
		"fwmark 0 table 7":                     {Action: ToTable, Table: 7, HasMark: true, Mask: 1<<32 - 1},
		"to 10.0.0.0/8 type prohibit no_track": {Action: 8, To: pfx("10.0.0.0/8"), Tracking: Tracking{NoTrack: true}},
		"l3mdev tos 4 tunnel-id 3":             {Action: ToTable, L3MDev: true, TOS: 4, Tunnel: 3},
		"table 7 sup_pl 4 suppress_ifgroup 5":  {Action: ToTable, Table: 7, SuppressLength: &four, SuppressGroup: &group},
		"uidrange 1-2 ipproto tcp sport 80 dport 1-9 table 7 realms 2": {
			Action: ToTable, Table: 7, UIDs: &Range{1, 2}, Protocol: 6, SourcePorts: &Range{80, 80}, Ports: &Range{1, 9}, Realms: 2},
	} {
		got, warnings, err := ParseRule(strings.Fields(text), names(t))
		want.Text = text
		if err != nil || len(warnings) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v %q %v\nwant %+v", text, got, warnings, err, want)
		}
	}
	if r, err := (Rule{Text: "table 7"}).WithPriority(3); err != nil || r.Text != "table 7 priority 3" || r.Priority != 3 || !r.Prioritized {
		t.Errorf("with a priority: %+v, %v", r, err)
	}
	if _, err := (Rule{Action: Goto, Goto: 3}).WithPriority(3); err == nil {
		t.Error("a rule may lead to itself")
	}
}

func TestInvalidRoutesAndRulesAreExplained(t *testing.T) {
	parse := map[string]func([]string) ([]string, error){
		"route": func(words []string) ([]string, error) { _, w, err := ParseRoute(words, names(t)); return w, err },
		"rule":  func(words []string) ([]string, error) { _, w, err := ParseRule(words, names(t)); return w, err },
	}
	for _, tt := range []struct{ text, want string }{
		{"route via 10.0.0.1", "no destination"},
		{"route 10.0.0.0/8", "no next hop"},
		{"route 10.0.0.0/8 table 7", "no next hop"},
		{"route 10.0.0.0/8 via", "via: missing value"},
		{"route 10.0.0.0/8 via here", "via here: must be an IP address"},
		{"route 10.0.0.0/8 via fe80::1%eth0", "must be an IP address"},
		{"route 10.0.0.0/8 10.1.0.0/8 dev e0", `unknown word "10.1.0.0/8"`},
		{"route 10.0.0.0/33 dev e0", "10.0.0.0/33: must be an IP address"},
		{"route 10.0.0.0/8 dev e/0", "not an interface name"},
		{"route 10.0.0.0/8 dev e0 table none", "must be the number or name of a routing table"},
		{"route 10.0.0.0/8 dev e0 table 0", "above 0"},
		{"route 10.0.0.0/8 dev e0 table 7 vrf blue", "both table and vrf"},
		{"route 10.0.0.0/8 dev e0 src fd00::1", "IPv4 and IPv6 in one route"},
		{"route 10.0.0.0/8 dev e0 expires 5", "IPv6 routes only"},
		{"route fd00::/64 via 10.0.0.1", "via an IPv4 address"},
		{"route blackhole 10.0.0.0/8 dev e0", "via and dev are not allowed"},
		{"route 10.0.0.0/8 dev e0 mtu many", "a number between 0 and 4294967295"},
		{"route 10.0.0.0/8 dev e0 rtt soon", "a time, such as 200ms"},
		{"route 10.0.0.0/8 dev e0 realms x/y", "FROM/]TO"},
		{"route 10.0.0.0/8 nexthop via 10.0.0.1 weight 0", "between 1 and 256"},
		{"rule from 10.0.0.0/8", "does not say what to do"},
		{"rule from here table 7", "from here: must be an IP address"},
		{"rule from 10.0.0.0/8 to fd00::/8 table 7", "IPv4 and IPv6 in one rule"},
		{"rule priority 9 goto 9", "must be above the priority 9"},
		{"rule table 7 dport 9-8", "FIRST[-LAST]"},
		{"rule table 7 dport 70000", "up to 65535"},
		{"rule blackhole sup_pl 0", "need a table"},
		{"rule table 7 fwmark red", "MARK[/MASK]"},
		{"rule tabel 7", `unknown word "tabel"`},
	} {
		what, line, _ := strings.Cut(tt.text, " ")
		if _, err := parse[what](strings.Fields(line)); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.text, err, tt.want)
		}
	}
	if _, err := parse["route"](strings.Fields("10.0.0.0/8 encap mpls 5 via 10.0.0.1")); !errors.Is(err, ErrNotSupported) {
		t.Errorf("encap: %v", err)
	}
	for text, want := range map[string][]string{
		"route 10.0.0.1/8 dev e0 protocol bird": {"protocol bird: has no effect", "10.0.0.1/8: taken as 10.0.0.0/8"},
		"rule table 7 protocol 9":               {"protocol 9: has no effect"},
		"rule table 7 table 8":                  {"table: written twice; the last one counts"},
		"route 10.0.0.0/8 nexthop via 10.0.0.1 nexthop via 10.0.0.2 via 10.0.0.3": {"via: written twice"},
	} {
		what, line, _ := strings.Cut(text, " ")
		warnings, err := parse[what](strings.Fields(line))
		if err != nil || len(warnings) != len(want) {
			t.Fatalf("%s: got %q, %v, want %q", text, warnings, err, want)
		}
		for i, w := range want {
			if !strings.HasPrefix(warnings[i], w) {
				t.Errorf("%s: got %q, want %q", text, warnings[i], w)
			}
		}
	}
}

// What is accepted can be told to the kernel: it has one family and a way, or needs none.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"default via 10.0.0.1 table 7", "10.0.0.0/8 nexthop via 10.0.0.1 nexthop dev e0", "fd00::/8 via inet6 fe80::1 or fe80::2 dev e0",
		"from 10.0.0.0/8 table 7 uidrange 1-2", "not fwmark 1/1 goto 7", "any dev e0 rtt lock 1s", "inet6 default dev e0",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		words := strings.Fields(text)
		if r, _, err := ParseRoute(words, nil); err == nil {
			if !r.Dst.IsValid() || r.Dst != r.Dst.Masked() || leadsNowhere(r.Type) != (len(r.Hops) == 0) {
				t.Errorf("route %q: %+v", text, r)
			}
			for _, h := range r.Hops {
				if !h.Via.IsValid() && h.Dev == "" || h.Weight < 1 || h.Weight > 256 {
					t.Errorf("route %q: %+v", text, r)
				}
			}
		}
		if r, _, err := ParseRule(words, nil); err == nil {
			for _, p := range []netip.Prefix{r.From, r.To} {
				if p.IsValid() && p.Addr().Is6() != r.IPv6 {
					t.Errorf("rule %q: %+v", text, r)
				}
			}
			if r.Action == 0 {
				t.Errorf("rule %q does nothing", text)
			}
		}
	})
}
