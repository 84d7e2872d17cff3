package preflight

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/vip"
)

func TestOffSubnet(t *testing.T) {
	own := []vip.KernelAddress{{Prefix: netip.MustParsePrefix("192.0.2.1/24"), Subnet: netip.MustParsePrefix("192.0.2.0/24")}}
	for _, c := range []struct {
		address string
		has     []vip.KernelAddress
		warns   bool
	}{
		{"192.0.2.4/24", own, false},
		{"198.51.100.4/24", own, true},
		{"198.51.100.4/24", nil, false},
		{"198.51.100.4/32", nil, true},
		{"2001:db8::4/64", own, false},
		{"2001:db8::4/128", own, true},
	} {
		links := []vip.Link{{Name: "eth1", MAC: []byte{2, 0, 0, 0, 0, 1}, Addresses: c.has}}
		if got := OffSubnet(state.Address{Prefix: netip.MustParsePrefix(c.address)}, "eth1", links); (got != "") != c.warns {
			t.Errorf("OffSubnet(%s) beside %v = %q, want a warning: %v", c.address, c.has, got, c.warns)
		}
	}
}
