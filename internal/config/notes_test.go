package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// TestHarmlessMistakesAreOnlyWarnings: a slip refuses a file only if it could change what raftvip does.
func TestHarmlessMistakesAreOnlyWarnings(t *testing.T) {
	const file = "global_defs {\n%s\n}\n%s\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n%s\n}\n"
	const script = "vrrp_script s {\nscript pgrep\nintervall 2\nweight 999\n}"
	for _, tt := range []struct {
		global, top, instance string
		refused               bool
	}{
		{global: "garp_master_delay 3"},
		{global: "version 3", instance: "vrrp hybrid"},
		{instance: "vrrp_garp_master_refresh 10"},
		{instance: "vrrp_version 3"},
		{global: "vrrp_strcit"},
		{global: "vrrp_strcit", instance: "vrrp hybrid", refused: true},
		{instance: "unicast_peers {\n10.0.0.3\n}"},
		{instance: "unicast_peers {\n10.0.0.3\n}\nvrrp hybrid", refused: true},
		{instance: "advert_in 1"},
		{instance: "advert_in 1\nvrrp only", refused: true},
		{instance: "advert_int 1s"},
		{instance: "advert_int 1s\nvrrp only", refused: true},
		{instance: "promote_secondarys"},
		{top: script},
		{top: script, instance: "track_script { s }", refused: true},
		{top: "vrrp_script s {\n}"},
		{top: "vrrp_track_process p {\nproces haproxy\n}"},
		{instance: "priorty 150", refused: true},
	} {
		cfg, diags := config.LoadBytes("x", fmt.Appendf(nil, file, tt.global, tt.top, tt.instance), machine())
		if (cfg == nil) != tt.refused || cfg != nil && (len(cfg.Warnings) == 0 || len(cfg.Scripts)+len(cfg.Processes) > 0) {
			t.Errorf("%+v: got\n%s", tt, list(diags))
		}
	}
}

// TestOrdinaryFilesHaveNoWarning: what every keepalived file has is a note, once.
func TestOrdinaryFilesHaveNoWarning(t *testing.T) {
	text := "global_defs {\nvrrp_strict\nvrrp_skip_check_adv_addr\nvrrp_version 2\nmax_auto_priority\nlvs_id x\n}\n"
	for i := range 2 {
		text += fmt.Sprintf("vrrp_instance V%d {\nstate MASTER\npriority 101\ninterface eth0\nvirtual_router_id %[1]d\nadvert_int 1\ntrack_interface { eth0 }\n"+
			"authentication {\nauth_type PASS\n}\nunicast_src_ip 10.0.0.8\nunicast_peer { 10.0.0.9 }\nvirtual_ipaddress { 10.0.0.%[1]d }\n}\n", i+1)
	}
	cfg, diags := config.LoadBytes("x", []byte(text), machine())
	if cfg == nil || len(cfg.Warnings) > 0 || strings.Count(list(diags), "note: authentication") != 1 {
		t.Errorf("got\n%s", list(diags))
	}
	// A function that is lost needs an action.
	for _, lost := range []string{"virtual_server 10.0.0.1 80 {\n}", "bfd_instance b {\n}", "net_namespace n", "global_defs {\nenable_traps\n}"} {
		if cfg := load(t, text+lost, machine()); len(cfg.Warnings) != 1 {
			t.Errorf("%s: got\n%s", lost, list(cfg.Warnings))
		}
	}
}
