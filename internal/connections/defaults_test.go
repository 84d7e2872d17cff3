package connections

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

func TestOnlyProxiesOfNewClustersDrainByDefault(t *testing.T) {
	fresh := state.Settings{DrainProxies: true}
	for _, c := range []struct {
		name, services string
		cluster        state.Settings
		in             config.Instance
		want           time.Duration
	}{
		{"proxies", "haproxy nginx hapee-3.0-lb haproxy@edge", fresh, config.Instance{}, 25 * time.Second},
		{"an existing cluster", "haproxy", state.Settings{}, config.Instance{}, 0},
		{"no service", "", fresh, config.Instance{}, 0},
		{"a database beside the proxy", "haproxy mariadb", fresh, config.Instance{}, 0},
		{"a URL selects the writer", "haproxy", state.Settings{DrainProxies: true, Require: "http://localhost/"}, config.Instance{}, 0},
		{"set gives any service a time", "redis", state.Settings{Drain: time.Minute}, config.Instance{}, time.Minute},
		{"set turns it off", "nginx", state.Settings{DrainProxies: true, NoDrain: true}, config.Instance{}, 0},
		{"the file wins over set", "nginx", state.Settings{Drain: time.Minute}, config.Instance{DrainWritten: true}, 0},
		{"the file turns it off", "nginx", fresh, config.Instance{DrainWritten: true}, 0},
		{"the file has a time", "nginx", fresh, config.Instance{DrainWritten: true, DrainConnections: time.Hour}, time.Hour},
		{"VRRP cannot drain", "nginx", fresh, config.Instance{VRRP: &config.VRRP{}}, 0},
	} {
		if got := DrainTime(&c.in, c.cluster, strings.Fields(c.services)); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
