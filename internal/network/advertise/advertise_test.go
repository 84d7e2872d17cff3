package advertise

import (
	"math"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
)

func TestChooseAddress(t *testing.T) {
	const ever, soon = math.MaxUint32, 20
	on := func(link int, preferred uint32, texts ...string) (out []hostAddress) {
		for _, text := range texts {
			out = append(out, hostAddress{prefix: netip.MustParsePrefix(text), link: link, preferred: preferred})
		}
		return out
	}
	passing := func(list []hostAddress) []hostAddress {
		for i := range list {
			list[i].transient = true
		}
		return list
	}
	vips := []netip.Addr{netip.MustParseAddr("10.0.0.50")}
	for _, tt := range []struct {
		name string
		own  []hostAddress
		want string
	}{
		{"in a virtual address's subnet", on(2, ever, "192.0.2.1/24", "10.0.0.11/24"), "10.0.0.11"},
		{"IPv4 before IPv6", on(2, ever, "2001:db8::1/64", "192.0.2.1/24"), "192.0.2.1"},
		{"never a virtual address", on(2, ever, "10.0.0.50/24", "192.0.2.1/24"), "192.0.2.1"},
		{"a lone address is somebody's virtual one", on(2, ever, "198.51.100.1/32", "192.0.2.1/24"), "192.0.2.1"},
		{"IPv6 only", on(2, ever, "2001:db8::1/64"), "2001:db8::1"},
		{"the one that stays", slices.Concat(on(2, soon, "10.0.0.12/24"), on(2, ever, "10.0.0.11/24")), "10.0.0.11"},
		{"no temporary one", slices.Concat(passing(on(2, ever, "2001:db8::abcd/64")), on(2, soon, "2001:db8::1/64")), "2001:db8::1"},
		{"another subnet is not the same network", slices.Concat(on(2, soon, "10.0.0.12/24"), on(2, ever, "192.0.2.1/24")), "10.0.0.12"},
	} {
		if got, err := (addresses{tt.own, vips}).best(noRoutes); err != nil || got.String() != tt.want {
			t.Errorf("%s: got %v, %v; want %s", tt.name, got, err, tt.want)
		}
	}
	for name, own := range map[string][]hostAddress{"virtual only": on(2, ever, "10.0.0.50/24"), "passing only": passing(on(2, ever, "10.0.0.11/24"))} {
		if a, err := (addresses{own, vips}).best(noRoutes); err == nil {
			t.Errorf("%s: %v", name, a)
		}
	}
	// The kernel sends from a temporary address, others are told the lasting one beside it.
	own := slices.Concat(passing(on(3, soon, "2001:db8::abcd/64")), on(2, ever, "2001:db8:1::1/64"), on(3, ever, "10.0.0.11/24", "2001:db8::1/64"))
	if a, ok := (addresses{own, vips}).longestLived(netip.MustParseAddr("2001:db8::abcd")); !ok || a.String() != "2001:db8::1" {
		t.Errorf("beside a temporary address: %v %v", a, ok)
	}
}

// TestAdvertiseIsNeverVirtual: the address at which others reach a node stays with it.
func TestAdvertiseIsNeverVirtual(t *testing.T) {
	vips := []netip.Addr{netip.MustParseAddr("10.0.0.50")}
	for _, tt := range []struct {
		name string
		id   store.Identity
		raft config.Raft
		want string // empty for an error
	}{
		{"advertise", store.Identity{}, config.Raft{Advertise: "10.0.0.50"}, ""},
		{"listen", store.Identity{}, config.Raft{Listen: "10.0.0.50:7355"}, ""},
		{"advertise given to join", store.Identity{Advertise: "10.0.0.50:7355"}, config.Raft{}, ""},
		{"advertise given to join, and behind a translator", store.Identity{Advertise: "198.51.100.7"}, config.Raft{}, "198.51.100.7:7355"},
		{"advertise names another than listen", store.Identity{}, config.Raft{Listen: "10.0.0.50:7355", Advertise: "10.0.0.11"}, "10.0.0.11:7355"},
		{"a name is not looked up", store.Identity{}, config.Raft{Advertise: "n1.example"}, "n1.example:7355"},
	} {
		got, err := Address(Linux{}, tt.id, &config.Config{Raft: tt.raft}, nil, vips)
		if tt.want == "" && err == nil || tt.want != "" && (err != nil || got != tt.want) {
			t.Errorf("%s: %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestLeasedAddressBeatsAPermanentSecondary(t *testing.T) {
	leased := hostAddress{prefix: netip.MustParsePrefix("192.0.2.1/24"), preferred: 3600}
	virtual := hostAddress{prefix: netip.MustParsePrefix("192.0.2.10/24"), preferred: math.MaxUint32, secondary: true}
	if got, err := (addresses{own: []hostAddress{leased, virtual}}).best(noRoutes); got != leased.prefix.Addr() {
		t.Errorf("advertises %v, %v", got, err)
	}
}

func noRoutes(string) (netip.Addr, bool) { return netip.Addr{}, false }

func TestRoutedAddressWithoutSubnetBeatsABridge(t *testing.T) {
	single, docker := hostAddress{prefix: netip.MustParsePrefix("198.51.100.1/32")}, hostAddress{prefix: netip.MustParsePrefix("172.17.0.1/16")}
	byDefault := func(string) (netip.Addr, bool) { return single.prefix.Addr(), true }
	for _, own := range [][]hostAddress{{single}, {docker, single}} {
		if got, err := (addresses{own: own}).best(byDefault); got != single.prefix.Addr() {
			t.Errorf("of %v it advertises %v, %v", own, got, err)
		}
	}
}

func TestOnlyEventsOfLinkLocalIPv6AddressesAreIgnored(t *testing.T) {
	for event, want := range map[unix.IfAddrmsg]bool{
		{Family: unix.AF_INET6, Scope: unix.RT_SCOPE_LINK}: true,
		{Family: unix.AF_INET6}:                            false,
		{Family: unix.AF_INET, Scope: unix.RT_SCOPE_LINK}:  false, // any IPv4 address can have that scope
	} {
		if data := (&nl.IfAddrmsg{IfAddrmsg: event}).Serialize(); isLinkLocal6(data) != want || isLinkLocal6(data[:2]) {
			t.Errorf("%+v: want %v", event, want)
		}
	}
}
