package config_test

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

func TestHeartbeatLimit(t *testing.T) {
	const low, high = 300 * time.Millisecond, 2400 * time.Millisecond
	for text, want := range map[string]time.Duration{
		"raft {\n}\n":                          high,
		"raft {\nheartbeat_timeout auto\n}\n":  high,
		"raft {\nheartbeat_timeout 300ms\n}\n": low,
		"vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\nvrrp hybrid\nvirtual_ipaddress {\n192.0.2.1\n}\n}\n": 1500 * time.Millisecond,
	} {
		c, diagnostics := config.LoadBytes("x", []byte(text), config.Options{})
		if c == nil {
			t.Fatal(diagnostics)
		}
		if got := c.HeartbeatLimit(low, high); got != want || c.Raft.HeartbeatTimeout != low {
			t.Errorf("%q: the timeout is %v and its limit %v, want %v", text, c.Raft.HeartbeatTimeout, got, want)
		}
	}
}
