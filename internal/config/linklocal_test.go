package config_test

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// fe80::1 is the gateway of several LANs: that works, or is refused when the file is read.
func TestLinkLocalOnSeveralInterfaces(t *testing.T) {
	lan := func(name, dev, address, more string) string {
		return "vrrp_instance " + name + " {\ninterface " + dev + "\n" + more + "\nvirtual_ipaddress {\n" + address + "\n}\n}\n"
	}
	two := lan("a", "eth0", "fe80::1/64", "") + lan("b", "eth1", "fe80::1/64", "")
	for name, tt := range map[string]struct{ in, want string }{
		"one owner":                  {two, ""},
		"one sync group":             {"raft {\nownership separate\n}\nvrrp_sync_group G {\ngroup { a b }\n}\n" + two, ""},
		"two owners":                 {"raft {\nownership separate\n}\n" + two, ""},
		"two owners, one link named": {"raft {\nownership separate\n}\n" + two + lan("c", "eth2", "fe80::1/64 dev eth3", ""), "both lines or neither must name the interface with dev"},
		"one interface":              {lan("a", "eth0", "fe80::1/64", "") + lan("b", "eth0", "fe80::1/64", ""), "must be in one instance only"},
		"IPv4 on two interfaces":     {lan("a", "eth0", "10.0.0.9/24", "") + lan("b", "eth1", "10.0.0.9/24", ""), "must be in one instance only"},
		"169.254 on two interfaces":  {lan("a", "eth0", "169.254.0.9/24", "") + lan("b", "eth1", "169.254.0.9/24", ""), "must be in one instance only"},
	} {
		cfg, diags := config.LoadBytes("x.conf", []byte(tt.in), config.Options{})
		if (cfg != nil) != (tt.want == "") || !strings.Contains(list(diags), tt.want) {
			t.Errorf("%s: got\n%swant %q", name, list(diags), tt.want)
		}
	}
}
