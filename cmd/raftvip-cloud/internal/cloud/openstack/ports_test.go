package openstack

import (
	"net/netip"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"
)

func TestPortSecurityAndAllowedAddressPairs(t *testing.T) {
	const mac = "fa:16:3e:00:00:01"
	secure := func(on bool) port {
		p := port{Port: ports.Port{MACAddress: mac}}
		p.Security.Enabled = &on
		return p
	}
	with := func(ip, mac string) port {
		p := secure(true)
		p.AllowedAddressPairs = []ports.AddressPair{{IPAddress: "192.0.2.1", MACAddress: p.MACAddress}, {IPAddress: ip, MACAddress: mac}}
		return p
	}
	for name, tt := range map[string]struct {
		port port
		want bool
	}{
		"no pair":              {secure(true), false},
		"no port security":     {secure(false), true},
		"the cloud says none":  {port{}, false},
		"its pair":             {with("10.0.0.50", mac), true},
		"a subnet":             {with("10.0.0.0/24", mac), true},
		"another subnet":       {with("10.0.1.0/24", mac), false},
		"the pair of a router": {with("10.0.0.50", "00:00:5e:00:01:33"), false},
	} {
		if got := tt.port.accepts(netip.MustParseAddr("10.0.0.50")); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
