package config_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

func TestHooksAndMailSettingsAreParsed(t *testing.T) {
	cfg := load(t, `
global_defs {
	smtp_alert
	smtp_server mail.example.com 587
	notification_email {
		"The team <ops@example.com>"
		root@localhost
	}
	vrrp_notify_priority_changes on
	vrrp_notify_fifo /run/vrrp.fifo nobody :root
	vrrp_notify_fifo_script "/opt/check fifo"
	startup_script "/opt/check start" root
	startup_script_timeout 3
}
raft {
	hook_timeout 5m
}
vrrp_instance A {
	virtual_router_id 1
	no_virtual_ipaddress
	notify_master "/opt/check 'two words' \x41" haproxy root
	notify_deleted
	notify pkill
	notify_priority_changes off
}
vrrp_instance B {
	virtual_router_id 2
	no_virtual_ipaddress
	smtp_alert off
}
vrrp_sync_group G {
	group {
		A
		B
	}
	notify_backup "/opt/check group"
}
`, machine())
	a, b, g := cfg.Instances[0].Hooks, cfg.Instances[1].Hooks, cfg.SyncGroups[0]
	if m := a.Master; !reflect.DeepEqual(m.Argv, []string{"/opt/check", "two words", "A"}) || m.User != "haproxy" || m.Group != "root" || m.Keyword != "notify_master" {
		t.Errorf("%+v", m)
	}
	if a.Any == nil || a.Backup != nil || a.Deleted != nil || !a.NotifyDeleted || !a.Mail || a.Priorities {
		t.Errorf("%+v", a)
	}
	if b != (config.Hooks{Priorities: true}) {
		t.Errorf("%+v", b)
	}
	if !reflect.DeepEqual(g.Members, []string{"A", "B"}) || g.Hooks.Backup == nil || !g.Hooks.Mail {
		t.Errorf("%+v", g)
	}
	m := cfg.Mail
	if m.Server != "mail.example.com:587" || fmt.Sprint(m.To) != "[{The team ops@example.com} { root@localhost}]" || m.From.Address != "keepalived@lb1.example.net" ||
		m.Timeout != 30*time.Second || m.HELO != "lb1.example.net" || m.TLS != config.TLSAuto {
		t.Errorf("%+v", m)
	}
	f := cfg.FIFOs
	if len(f) != 1 || f[0].Path != "/run/vrrp.fifo" || f[0].User != "nobody" || f[0].Group != "root" || f[0].Script == nil {
		t.Errorf("%+v", f)
	}
	if cfg.Startup.Argv[1] != "start" || cfg.Startup.Timeout != 3*time.Second || cfg.Shutdown.Hook != nil || cfg.Raft.HookTimeout != 5*time.Minute {
		t.Errorf("%+v %+v", cfg.Startup, cfg.Shutdown)
	}
	// What is shown is read as the same again.
	var text strings.Builder
	if err := config.Show(&text, cfg); err != nil {
		t.Fatal(err)
	}
	again := load(t, text.String(), machine())
	if got := again.Instances[0].Hooks.Master; !reflect.DeepEqual(got.Argv, a.Master.Argv) || got.Group != "root" || again.Mail.Server != m.Server || len(again.Mail.To) != 2 ||
		again.FIFOs[0].Script.Argv[1] != "fifo" || again.Instances[1].Hooks.Mail || again.SyncGroups[0].Hooks.Backup.Argv[1] != "group" {
		t.Errorf("%s", text.String())
	}
}
