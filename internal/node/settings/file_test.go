package settings

import (
	"fmt"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
	"strings"
	"testing"
)

func TestWarningNamesTheLineThatWins(t *testing.T) {
	const web, address = "vrrp_instance web {\n", "virtual_ipaddress {\n192.0.2.10/24\n}\n"
	for _, c := range []struct{ flag, file, want string }{
		{"prefer=lb2", web + "priority 150\n", "f:2"},
		{"prefer=lb1", web + "nopreempt\n", "f:2"},
		{"prefer=lb1", web, "[]"},
		{"drain=5s", web + "drain_connections 9s\n", "f:2"},
		{"knock=on", "raft {\nknock off\n", "f:2"},
		{"status-page=:80", "raft {\nmetrics_listen :81\n", "f:2"},
		{"timeout=1s", "raft {\nheartbeat_timeout 2s\n", "f:2"},
		{"cloud=aws", web + address, "[]"},
		{"cloud=aws", web + "announce arp\n", "f:2"},
		{"cloud=aws", web + "virtual_ipaddress {\n192.0.2.10/24 announce arp\n}\n", "f:3"},
	} {
		file, problems := config.LoadBytes("f", []byte(c.file+"}\n"), config.Options{HostName: "lb1"})
		if file == nil {
			t.Fatal(problems)
		}
		var set state.SetCommand
		f, value := flagOf(c.flag)
		testutil.Must(t, f.Parse(&set, value))
		if got := fmt.Sprint(Conflicts(set, file, "lb1")); !strings.Contains(got, c.want) {
			t.Errorf("--%s beside %q: got %s, want %s", c.flag, c.file, got, c.want)
		}
	}
}

func TestCheckBehindAMasterHookNamesRequire(t *testing.T) {
	const url, hybrid, hook = "http://127.0.0.1/", "vrrp hybrid\n", "notify_master /bin/true\n"
	for _, c := range []struct {
		lines  string
		set    state.SetCommand
		before state.Settings
		warns  bool
	}{
		{hybrid + hook, state.SetCommand{Check: new(url)}, state.Settings{}, true},
		{hybrid + hook, state.SetCommand{Check: new(url), Require: new("")}, state.Settings{Require: url}, true},
		{hybrid + hook, state.SetCommand{Check: new(url)}, state.Settings{Require: url}, false},
		{hybrid + hook, state.SetCommand{Check: new("")}, state.Settings{}, false},
		{hybrid + "notify_backup /bin/true\n", state.SetCommand{Check: new(url)}, state.Settings{}, false},
		{hook, state.SetCommand{Check: new(url)}, state.Settings{}, false},
	} {
		text := "vrrp_instance web {\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n192.0.2.10/24\n}\n" + c.lines + "}\n"
		file, problems := config.LoadBytes("f", []byte(text), config.Options{HostName: "lb1"})
		if file == nil {
			t.Fatal(problems)
		}
		if got := fmt.Sprint(CheckWarnings(c.set, c.before, file, "lb1")); strings.Contains(got, "--require") != c.warns {
			t.Errorf("CheckWarnings(%+v, %+v) beside %q = %s, want a warning: %v", c.set, c.before, c.lines, got, c.warns)
		}
	}
}
