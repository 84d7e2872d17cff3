package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// Which addresses have a virtual MAC address, and what is said about it.
func TestUseVMACAppliesToTheRightAddresses(t *testing.T) {
	const addresses = "virtual_ipaddress {\n10.0.0.1/24\n10.0.0.2/24 dev eth1\n10.0.0.3/24 dev eth0\n}\n"
	for lines, want := range map[string]string{
		addresses:                                             "- - - -",
		addresses + "use_vmac":                                "any - - any",
		addresses + "use_vmac v1 02:00:00:00:01":              "v1/02:00:00:00:01:33 - - v1/02:00:00:00:01:33",
		addresses + "use_vmac 02:00:00:00:00:09":              "/02:00:00:00:00:09 - - /02:00:00:00:00:09",
		addresses + "use_vmac name group 02:00:00:00:01":      "group/02:00:00:00:01:33 - - group/02:00:00:00:01:33",
		addresses + "use_vmac netlink_notify_msg":             "x:9: warning: use_vmac netlink_notify_msg: has no effect",
		addresses + "use_vmac v1 02:00:00:00:01 group 7":      "x:9: warning: use_vmac group: has no effect",
		addresses + "use_vmac v1 group":                       "x:9: use_vmac group: missing value",
		addresses + "use_vmac group":                          "group/ - - group/",
		addresses + "use_vmac_addr":                           "- - any -",
		addresses + "use_vmac\nuse_vmac_addr":                 "any - any any",
		"virtual_ipaddress { 10.0.0.1 use_vmac v2 dev eth1 }": "- v2/",
		addresses + "use_vmac 02:00:00:00:00:09 v1":           "x:9: use_vmac v1: must be a unicast MAC address",
		addresses + "use_vmac 01:00:00:00:00:09":              "x:9: use_vmac 01:00:00:00:00:09: must be a unicast MAC address",
		addresses + "use_vmac\nvrrp only\nuse_vmac_addr":      "x:6: warning: virtual address 10.0.0.2/24: no virtual MAC address of its own where vrrp is only; it is on the interface itself",
	} {
		c, diags := config.LoadBytes("x", []byte("vrrp_instance V {\ninterface eth0\nvirtual_router_id 51\n"+lines+"\n}"), machine())
		got := list(diags)
		if len(diags) == 0 {
			texts := []string{vmacText(c.Instances[0].VMAC)}
			for _, a := range c.Instances[0].Addresses {
				texts = append(texts, vmacText(a.VMAC))
			}
			got = strings.Join(texts, " ")
		}
		if got != want && (len(diags) == 0 || !strings.Contains(got, want)) {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
	for text, want := range map[string]string{
		"vrrp_instance V {\ninterface eth0\nuse_vmac\nvirtual_ipaddress { 10.0.0.1 }\n}": "x:1: vrrp_instance V: missing virtual_router_id",
		"raft {\nownership separate\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 5\nuse_vmac\nvirtual_ipaddress { 10.0.0.1 }\n}\n" +
			"vrrp_instance W {\ninterface eth0\nvirtual_router_id 5\nuse_vmac\nvirtual_ipaddress { 10.0.0.2 }\n}": "x:12: virtual_router_id 5: also used by vrrp_instance V at x:6; must be unique: with use_vmac",
		"global_defs {\nvmac_prefix longer-than-9\n}": "x:2: vmac_prefix longer-than-9: must be the beginning of an interface name",
	} {
		if c, diags := config.LoadBytes("x", []byte(text), machine()); c != nil || !strings.Contains(list(diags), want) {
			t.Errorf("%q: got %s, want %s", text, list(diags), want)
		}
	}
}

// TestOwnVMACInterfaceMeansTheInstancesInterface: only the owner has that interface up, so no line may wait for it.
func TestOwnVMACInterfaceMeansTheInstancesInterface(t *testing.T) {
	for _, c := range []struct{ global, lines, name, wantDev string }{
		{"", "use_vmac vrrp.51", "vrrp.51", ""},
		{"", "use_vmac v1\nvrrp hybrid", "v1", ""},
		{"", "use_vmac", "vrrp.51", ""},
		{"vmac_prefix p", "use_vmac", "p.51", ""},
		{"dynamic_interfaces", "use_vmac v1", "vrrp.51", "vrrp.51"},
		{"dynamic_interfaces", "", "vrrp.51", "vrrp.51"},
	} {
		text := fmt.Sprintf("global_defs {\n%s\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 51\n%s\n"+
			"virtual_ipaddress { 10.0.0.1/24 dev %[3]s }\ntrack_interface { %[3]s }\n"+
			"virtual_routes {\n10.1.0.0/16 via 10.0.0.9 dev %[3]s\n10.2.0.0/16 dev %[3]s\n::/0 via fe80::1 dev %[3]s\n}\n}", c.global, c.lines, c.name)
		cfg, diags := config.LoadBytes("x", []byte(text), machine())
		if cfg == nil {
			t.Errorf("LoadBytes(%q): %s", text, list(diags))
			continue
		}
		in := cfg.Instances[0]
		if tracked := len(in.TrackInterfaces) > 0; in.Addresses[0].Dev != c.wantDev || tracked != (c.wantDev != "") {
			t.Errorf("LoadBytes(%q): dev %q, tracked %v; want %q for both", text, in.Addresses[0].Dev, in.TrackInterfaces, c.wantDev)
		}
		for i, want := range []string{c.wantDev, c.name, c.name} {
			if r := in.Routes[i]; r.Hops[0].Dev != want {
				t.Errorf("route %s with %q: dev %q, want %q", r.Text, c.lines, r.Hops[0].Dev, want)
			}
		}
	}
}

func vmacText(v *config.VMAC) string {
	switch {
	case v == nil:
		return "-"
	case v.Name == "" && v.Address == nil:
		return "any"
	}
	return v.Name + "/" + v.Address.String()
}
