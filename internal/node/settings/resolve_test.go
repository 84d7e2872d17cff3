package settings

import (
	"fmt"
	"net/netip"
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
		if got := (Node{c.cluster, config.Default("lb1")}).Drain(&c.in, config.ByARP, strings.Fields(c.services)).Is; got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestEachSettingIsShownWithTheValueInForce(t *testing.T) {
	set := state.Settings{StatusPage: ":80", NoKnock: true, Drain: time.Minute, Timeout: time.Second}
	for _, c := range []struct {
		cluster             state.Settings
		file, service, want string
	}{
		{state.Settings{}, "raft {\n metrics_listen 127.0.0.1:7356\n}", "", "{status-page 127.0.0.1:7356 f:2 "},
		{set, "raft {\n knock on\n}", "", "{knock on f:2 [raftvip set has off]}"},
		{set, "raft {\n heartbeat_timeout auto\n}", "", "{timeout auto f:2 "},
		{set, "raft {\n}", "", "{drain 1m raftvip set "},
		{set, "vrrp_instance default {\n drain_connections 5\n}", "", "{drain 5s f:2 "},
		{state.Settings{DrainProxies: true}, "raft {\n}", "haproxy", "{drain 25s default "},
		{state.Settings{DrainProxies: true}, "raft {\n}", "redis", "{drain off default "},
		{state.Settings{DrainProxies: true, Cloud: "aws"}, "raft {\n}", "haproxy", "{drain off only ARP"},
	} {
		file, problems := config.LoadBytes("f", []byte(c.file), config.Options{})
		if file == nil {
			t.Fatal(problems)
		}
		s := &state.State{Settings: c.cluster, Instances: []state.Instance{{Name: "default", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("192.0.2.10/24")}}}}}
		if got := fmt.Sprint(View{s, file, map[string][]string{"": {c.service}}}.InForce()); !strings.Contains(got, c.want) {
			t.Errorf("%q: %s, want %s", c.file, got, c.want)
		}
	}
}
