package migrate

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/keepalived"
)

func TestOnlyASingleSystemdKeepalivedIsChosen(t *testing.T) {
	type running = []keepalived.Process
	usual := keepalived.Process{Unit: "k.service", File: "/k.conf", VRRP: true}
	if p, err := choose(running{{LVS: true}, usual}, "lb1"); err != nil || p.Unit != usual.Unit {
		t.Errorf("got %+v, %v", p, err)
	}
	for want, processes := range map[string]running{
		"no keepalived":            {{LVS: true}},
		"2 keepalived daemons":     {usual, usual},
		"is not a systemd service": {{PIDs: []int{7}, File: "/k.conf", VRRP: true}},
		"configuration ID":         {{Unit: "k.service", File: "/k.conf", ConfigID: "left", VRRP: true}},
		"cannot be used":           {{Unit: "k.service", File: "k.conf", VRRP: true}},
	} {
		if _, err := choose(processes, "lb1"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestDropInKeepsArguments(t *testing.T) {
	got := service{Checker: []string{"/sbin/keepalived", "-M", "/a b/%p$x", "--check"}}.dropIn()
	if want := "ExecStart=\n" + `ExecStart="/sbin/keepalived" "-M" "/a b/%%p$$x" "--check"` + "\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %s", got)
	}
}
