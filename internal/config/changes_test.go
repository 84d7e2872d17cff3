package config_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

func TestChangesListSettingsButNoSecrets(t *testing.T) {
	load := func(text string) *config.Config {
		c, diags := config.LoadBytes("f", []byte(text), config.Options{HostName: "lb1"})
		if c == nil {
			t.Fatal(diags)
		}
		return c
	}
	const script = "vrrp_script a {\nscript \"/bin/a %s\"\n}\nvrrp_script b {\nscript \"/bin/b\"\n}\n"
	before := load(fmt.Sprintf(script, "secret1") + `vrrp_instance V {
  vrrp only
  interface eth0
  virtual_router_id 1
  authentication { auth_type PASS
auth_pass one
}
  virtual_ipaddress { 10.0.0.1/24
10.0.0.2/24 }
  track_script { a weight 5
b }
}
vrrp_instance W { virtual_router_id 2
no_virtual_ipaddress }
static_routes { blackhole 10.1.0.0/16 }
track_group g { group { W } }
`)
	after := load(fmt.Sprintf(script, "secret2") + `vrrp_instance V {
  vrrp only
  interface eth0
  virtual_router_id 1
  priority 130
  nopreempt
  authentication { auth_type PASS
auth_pass two
}
  virtual_ipaddress { 10.0.0.1/25
10.0.0.3/24 }
  track_script { a weight 7 }
  virtual_routes { 10.1.0.0/16 dev eth0 }
}
vrrp_instance X { virtual_router_id 2
no_virtual_ipaddress }
static_routes { blackhole 10.1.0.0/16
default dev eth0 }
track_group g { group { W } }
`)
	want := []string{
		"vrrp_script a: script changed",
		"vrrp_instance V: priority 130, was 100",
		"vrrp_instance V: virtual_ipaddress 10.0.0.1/24 removed",
		"vrrp_instance V: virtual_ipaddress 10.0.0.2/24 removed",
		"vrrp_instance V: track_script a weight 7, was weight 5",
		"vrrp_instance V: track_script b weight 0 removed",
		"vrrp_instance V: nopreempt added",
		"vrrp_instance V: virtual_ipaddress 10.0.0.1/25 added",
		"vrrp_instance V: virtual_ipaddress 10.0.0.3/24 added",
		"vrrp_instance V: virtual_routes 10.1.0.0/16 dev eth0 added",
		"vrrp_instance V: authentication changed",
		"vrrp_instance W removed",
		"track_group g: group { }, was { W }",
		"static_routes: default dev eth0 added",
		"vrrp_instance X added",
	}
	if got := config.Changes(before, after); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
	if got := config.Changes(after, after); got != nil {
		t.Errorf("of the same: %q", got)
	}
}

func TestNeedRestartNamesOnlyWhatAReloadCannotApply(t *testing.T) {
	raft := func(line string) config.Raft {
		return load(t, "raft {\n"+line+"\n}", config.Options{HostName: "lb1"}).Raft
	}
	for line, values := range map[string][2]string{
		"listen :1": {":1", ":7355"}, "peers a b": {"a:7355 b:7355", ""}, "guard nft": {"nft", "auto"}, "guard_pin_dir /p": {"/p", ""},
		"socket_group ops": {"ops", ""}, "socket_read_all": {"true", "false"}, "data_dir /d": {"/d", "/var/lib/raftvip"},
		"socket /s": {"/s", "/run/raftvip/raftvip.sock"}, "dscp 0": {"0", "48"}, "secret_file /f": {"/f", ""},
	} {
		want := fmt.Sprintf("%s: %q takes effect when the daemon is started again; the value in use is %q", strings.Fields(line)[0], values[0], values[1])
		if got := config.NeedRestart(raft(""), raft(line)); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	if got := config.NeedRestart(raft(""), raft("heartbeat_timeout 2\nhook_timeout 5\nownership separate")); got != nil {
		t.Errorf("a reload applies these: %q", got)
	}
}

func TestGlobalDefsGiveDefaultsFromAnyPlaceInTheFile(t *testing.T) {
	const (
		global   = "global_defs {\nvrrp_garp_master_repeat 2\nvrrp_garp_master_delay 9\nvrrp_down_timer_adverts 5\nvrrp_notify_priority_changes\n}\n"
		instance = "vrrp_instance A {\nvrrp only\ninterface eth0\nvirtual_router_id 1\ngarp_master_delay 7\nvirtual_ipaddress { 10.0.0.1 }\n}\n"
	)
	for _, text := range []string{global + instance, instance + global} {
		in := load(t, text, machine()).Instances[0]
		if in.VRRP.LowerPrio != (config.LowerPrio{Repeat: 2, Delay: 7 * time.Second}) || in.VRRP.DownTimerAdverts != 5 || !in.Hooks.Priorities {
			t.Errorf("got %+v and %+v from\n%s", in.VRRP, in.Hooks, text)
		}
	}
}
