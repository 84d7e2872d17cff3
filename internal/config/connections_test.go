package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestConnectionKeywords(t *testing.T) {
	for _, tc := range []struct{ guard, lines, want string }{
		{"auto", "", "0s false"},
		{"bpf", "drain_connections 90\ntickle_connections", "1m30s true"},
		{"nft", "drain_connections 0", "0s false"},
		{"auto", "drain_connections 10ms", "drain_connections 10ms: must be 0, or between 1s and 24h"},
		{"auto", "drain_connections soon", "drain_connections soon: must be 0, or between"},
		{"nft", "drain_connections 5m", "x:2: drain_connections: has no effect with guard nft"},
		{"auto", "drain_connections 5m\nvrrp hybrid", "the instance speaks VRRP"},
		{"auto", "drain_connections 5m\nannounce exec /opt/check", "an announcer other than arp"},
		{"auto", "drain_connections 5m\nvirtual_routes {\n10.1.0.0/16 via 10.0.0.9\n}", "move at once"},
		{"auto", "tickle_connections\nvrrp only", "x:2: tickle_connections: has no effect"},
	} {
		text := fmt.Sprintf("vrrp_instance V {\n%s\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\nraft {\nguard %s\n}\n", tc.lines, tc.guard)
		c, diags := config.LoadBytes("x", []byte(text), machine())
		got := strings.ReplaceAll(list(diags), "warning: ", "")
		if len(diags) == 0 {
			got = fmt.Sprint(c.Instances[0].DrainConnections, c.Instances[0].TickleConnections)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%q: %s, want %s", tc.lines, got, tc.want)
		}
	}
}
