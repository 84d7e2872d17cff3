package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestVirtualAddressIsFoundInACheck(t *testing.T) {
	virtual := func(ip netip.Addr) bool { return ip.String() == "192.0.2.10" || ip.String() == "2001:db8::10" }
	for command, want := range map[string]bool{
		"raftvip check-url http://192.0.2.10:8080/healthz": true,
		"curl https://[2001:DB8:0::10]:443/":               true,
		"bash -c '</dev/tcp/192.0.2.10/80'":                true,
		"dig @192.0.2.10 example.org":                      true,
		"socat - TCP:192.0.2.10:80":                        true,
		"pg_isready --host=2001:db8::10":                   true,
		"curl http://192.0.2.100/":                         false,
	} {
		if _, got := (&Script{Argv: strings.Fields(command)}).NamedAddress(virtual); got != want {
			t.Errorf("%s: %t", command, got)
		}
	}
}
