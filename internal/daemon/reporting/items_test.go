package reporting

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/route"
)

// TestMissing: only static lines with a track_group make a fault, and only of its instances.
func TestMissing(t *testing.T) {
	const file = `static_ipaddress {
10.7.0.1/24 dev eth0 track_group G
10.7.0.2/24 dev eth0
}
static_routes {
10.8.0.0/16 dev eth0 track_group G
}
static_rules {
table 7 priority 7 track_group G
}
track_group G { group { A } }
vrrp_instance A {
virtual_router_id 1
no_virtual_ipaddress
virtual_routes {
10.9.0.0/16 dev eth0
}
}`
	c, diags := config.LoadBytes("x", []byte(file), config.Options{})
	if c == nil {
		t.Fatal(diags)
	}
	items := appendItems(nil, "", c.Static.Routes, c.Static.Rules)
	for _, a := range c.Static.Addresses {
		items = append(items, route.Item{Address: &vip.Address{Prefix: a.Prefix, Link: a.Dev}})
	}
	items = appendItems(items, "A", c.Instances[0].Routes, nil)
	var problems []route.Problem
	for _, i := range items {
		problems = append(problems, route.Problem{Item: i, Err: errors.New("no")})
	}
	got := fmt.Sprint(missing(c, problems))
	if want := "[{route 10.8.0.0/16 dev eth0 track_group G no [A]} {rule table 7 priority 7 track_group G no [A]} {address 10.7.0.1/24 dev eth0 no [A]}]"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSettled(t *testing.T) {
	ours, other := netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("10.0.0.2/24")
	for _, tt := range []struct {
		name string
		vip.AddressStatus
		want bool
	}{
		{"up", vip.AddressStatus{Address: vip.Address{Prefix: ours}, Present: true}, true},
		{"about to come", vip.AddressStatus{Address: vip.Address{Prefix: ours}, State: vip.StateWaiting, Why: "the lease is not valid"}, false},
		{"cannot come", vip.AddressStatus{Address: vip.Address{Prefix: ours}, State: vip.StateFailed, Why: "no memory"}, true},
		{"another instance's", vip.AddressStatus{Address: vip.Address{Prefix: other}}, true},
	} {
		if got := settled(owner.ByIP([]vip.AddressStatus{tt.AddressStatus})[ours.Addr()]); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}

// TestArriving: an address that a reload has added is waited for, but not for long, and not one
// that was there before.
func TestArriving(t *testing.T) {
	ours := netip.MustParsePrefix("10.0.0.1/24")
	onDemand := vip.Address{Prefix: ours, Link: "vrrp.51", OnDemand: true}
	noMAC := vip.AddressStatus{Address: onDemand, Wanted: true, State: vip.StateNoLink, Why: "interface vrrp.51 does not exist", Since: time.Minute}
	up, before := noMAC, noMAC
	up.Present, before.Announced = true, 5
	for _, tt := range []struct {
		name  string
		a     vip.AddressStatus
		after time.Duration
		want  bool
	}{
		{"its interface is being made", noMAC, time.Millisecond, true},
		{"its interface is not made", noMAC, 5 * time.Second, false},
		{"up", up, time.Millisecond, false},
		{"was there before", before, time.Millisecond, false},
	} {
		if got := arriving([]netip.Prefix{ours}, []vip.AddressStatus{tt.a}, false, time.Minute+tt.after); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
	for _, told := range []bool{false, true} {
		if got := arriving([]netip.Prefix{ours}, nil, told, time.Minute); got == told {
			t.Errorf("not in the keeper's list, which is new (%v): %v", told, got)
		}
	}
	if arriving(nil, nil, false, time.Minute) {
		t.Error("an instance without addresses waits for one")
	}
}

// TestRefuses: the last of accept and no_accept counts, and the owner of an address accepts.
func TestRefuses(t *testing.T) {
	for lines, want := range map[string]bool{
		"": false, "no_accept": true, "accept\nno_accept": true, "no_accept\naccept": false, "no_accept\npriority 255": false,
	} {
		c, diags := config.LoadBytes("x", []byte("vrrp_instance A {\nvirtual_router_id 1\nno_virtual_ipaddress\n"+lines+"\n}"), config.Options{})
		if len(diags) > 0 {
			t.Fatal(diags)
		}
		if got := refuses(c.Instances[0]); got != want {
			t.Errorf("%q: %v", lines, got)
		}
	}
}

// TestRouted: who tells others waits for the routes of that instance, and for no others.
func TestRouted(t *testing.T) {
	c := &config.Config{Instances: []*config.Instance{{Name: "A", Routes: make([]config.Route, 1)}, {Name: "B"}}}
	for _, tried := range []bool{false, true} {
		all := []hook.Present{{Subject: hook.Subject{Name: "A"}, State: hook.Master}, {Subject: hook.Subject{Name: "B"}, State: hook.Master}}
		got := routed(c, all, func(route.Item) bool { return tried })
		if (got[0].State == hook.Master) != tried || got[1].State != hook.Master {
			t.Errorf("tried %v: %+v", tried, got)
		}
	}
}
