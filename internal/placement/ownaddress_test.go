package placement

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/vip"
)

func TestLossOfTheOwnAddress(t *testing.T) {
	isVirtual := func(ip netip.Addr) bool { return ip.String() == "192.0.2.10" }
	// Each history lists the addresses of eth0 at intervals of 2 s.
	for history, want := range map[string]bool{
		"192.0.2.11|||":            true,
		"192.0.2.11||":             false, // within the grace period
		"192.0.2.11||||192.0.2.99": false,
		"192.0.2.11|||192.0.2.11|": false,
		"|||":                      false,
		"192.0.2.10|||":            false,
		"192.0.2.11|||169.254.1.1 192.0.2.10 2001:db8::11": true,
		"2001:db8::11 fe80::1|||fe80::1":                   true,
	} {
		var own ownAddresses
		var now time.Duration
		for look := range strings.SplitSeq(history, "|") {
			link := vip.Link{Name: "eth0"}
			for ip := range strings.FieldsSeq(look) {
				link.Addresses = append(link.Addresses, vip.KernelAddress{Prefix: netip.MustParsePrefix(ip + "/24")})
			}
			now += 2 * time.Second
			own = own.seeing(now, []vip.Link{link}, isVirtual)
		}
		if got := own.lost(now)["eth0"].IsValid(); got != want {
			t.Errorf("%s: lost is %v", history, got)
		}
	}
}

func TestOwnAddressIsAwaitedAfterTheCarriersReturn(t *testing.T) {
	// Each history lists the carrier of an interface without its address, at intervals of 2 s.
	for history, want := range map[string]bool{
		"up":              false, // an expired DHCP lease
		"down down":       false,
		"down down up":    true,
		"down up up":      true,
		"down up up up":   false,
		"down up down":    false,
		"down up down up": false, // a carrier that flaps
	} {
		var own ownAddress
		var now time.Duration
		for carrier := range strings.FieldsSeq(history) {
			now += 2 * time.Second
			own = own.missing(now, carrier == "up")
		}
		if got := own.isAwaited(now); got != want {
			t.Errorf("%s: isAwaited is %v, want %v", history, got, want)
		}
	}
}
