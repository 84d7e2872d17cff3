package config_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestDirectServices(t *testing.T) {
	virtual := []netip.Addr{netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("2001:db8::10"), netip.MustParseAddr("fe80::1")}
	server := func(head, outer, inner string) string {
		return "virtual_server " + head + " {\n" + outer + "\nreal_server 192.0.2.11 80 {\n" + inner + "\n}\n}\n"
	}
	const group = "virtual_server_group g {\n192.0.2.8-12 80\n192.0.2.11-192.0.2.12 81\n2001:db8::/120 443\n}\n"
	for _, c := range [][2]string{
		{server("192.0.2.10 80", "lb_kind DR", ""), "192.0.2.10:80"},
		{server("2001:db8::10", "lvs_method TUN", ""), "[2001:db8::10]:0"},
		{server("192.0.2.10 80", "", ""), ""},
		{server("192.0.2.10 80", "lb_kind NAT", "lvs_method DR"), "192.0.2.10:80"},
		{server("192.0.2.10 80", "lb_kind DR", "lvs_method NAT"), ""},
		{server("192.0.2.99 80", "lb_kind DR", ""), ""},
		{server("", "lb_kind DR", ""), ""},
		{server("fwmark 7", "lb_kind DR", ""), "192.0.2.10:0 [2001:db8::10]:0"},
		{server("group g", "lb_kind DR", "") + group, "192.0.2.10:80 [2001:db8::10]:443"},
		{"raft {\ndirect_routing 192.0.2.10 80\ndirect_routing 2001:db8::10\n}", "192.0.2.10:80 [2001:db8::10]:0"},
		{"raft {\ndirect_routing\n}", "error at x:2"},
		{"raft {\ndirect_routing 192.0.2.10/24\n}", "error at x:2"},
		{"raft {\ndirect_routing 192.0.2.10 65536\n}", "error at x:2"},
		{"raft {\ndirect_routing 192.0.2.10 80 443\n}", "error at x:2"},
	} {
		var got []string
		if file, diags := config.LoadBytes("x", []byte(c[0]), config.Options{}); file == nil {
			got = []string{"error at " + diags[0].Pos.String()}
		} else {
			for _, s := range file.DirectServices(virtual) {
				got = append(got, s.At.String())
			}
		}
		if strings.Join(got, " ") != c[1] {
			t.Errorf("%s\ngives %q, want %q", c[0], got, c[1])
		}
	}
}
