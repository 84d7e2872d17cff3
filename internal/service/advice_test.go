package service

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestWhenTrackingIsOffered(t *testing.T) {
	starter := filepath.Join(t.TempDir(), "hook")
	testutil.Must(t, os.WriteFile(starter, []byte("#!/bin/sh\nUNIT=haproxy\nsystemctl start $UNIT\n"), 0o755))
	script := func(line string) string { return "vrrp_script alive {\nscript \"" + line + "\"\n}\n" }
	const tracks, separate = "track_script { alive }\n", "raft {\nownership separate\n}\n"
	second := func(lines string) string {
		return "vrrp_instance W {\nvirtual_ipaddress { 192.0.2.20/24 }\n" + lines + "}\n"
	}
	for name, tt := range map[string]struct {
		check, lines string
		tracked      []string
		want         string
	}{
		"pgrep":                        {check: script("/usr/bin/pgrep -x haproxy"), lines: tracks, want: "haproxy"},
		"killall":                      {check: script("killall -0 nginx"), lines: tracks, want: "nginx"},
		"systemctl":                    {check: script("systemctl is-active --quiet redis-server.service"), lines: tracks, want: "redis-server"},
		"a tracked process":            {check: "vrrp_track_process p {\nprocess haproxy\n}\n", lines: "track_process { p }\n", want: "haproxy"},
		"a hook that only reports":     {check: script("pidof haproxy"), lines: tracks + "notify_master /bin/true\n", want: "haproxy"},
		"one owner for two instances":  {check: script("pidof haproxy") + second(""), lines: tracks, want: "haproxy"},
		"two groups with the check":    {check: separate + script("pidof haproxy") + second(tracks), lines: tracks, want: "haproxy"},
		"a group without the check":    {check: separate + script("pidof haproxy") + second(""), lines: tracks},
		"plain VRRP":                   {check: script("pidof haproxy"), lines: tracks + "vrrp only\ninterface eth0\nvirtual_router_id 1\n"},
		"an unused script":             {check: script("pidof haproxy")},
		"a request":                    {check: script("curl -f http://127.0.0.1/haproxy"), lines: tracks},
		"no such service":              {check: script("pidof java"), lines: tracks},
		"it is tracked":                {check: script("pidof haproxy"), lines: tracks, tracked: []string{"haproxy"}},
		"a hook starts it":             {check: script("pidof haproxy"), lines: tracks + "notify_master " + starter + "\n"},
		"a shell runs that hook":       {check: script("pidof haproxy"), lines: tracks + "notify \"/bin/sh " + starter + "\"\n"},
		"a hook that cannot be read":   {check: script("pidof haproxy"), lines: tracks + "notify_backup /nonexistent/hook\n"},
		"a hook may promote a replica": {check: script("pidof redis-server"), lines: tracks + "notify_master /bin/true\n"},
	} {
		file, problems := config.LoadBytes("x", []byte(tt.check+"vrrp_instance V {\nvirtual_ipaddress { 192.0.2.10/24 }\n"+tt.lines+"}\n"), config.Options{HostName: "lb1"})
		if file == nil {
			t.Fatal(name, problems)
		}
		var got []string
		for _, o := range Offers(file, tt.tracked, func(process string) string { return strings.TrimPrefix(process, "java") }) {
			got = append(got, strings.TrimPrefix(o.Command, "raftvip service track "))
		}
		if !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("%s: the offers are %q, want %q", name, got, tt.want)
		}
	}
}

func TestOfferPromisesDownloadsOnlyIfTheyDrain(t *testing.T) {
	for _, tt := range []struct{ process, lines, tracked, want string }{
		{"haproxy", "", "nginx", ", and downloads finish"},
		{"haproxy", "", "named", "before a restart"},
		{"haproxy", "drain_connections 0\n", "", "before a restart"},
		{"mariadb", "", "", "each restart becomes a failover"},
	} {
		text := "vrrp_script alive {\nscript \"pidof " + tt.process + "\"\n}\n" +
			"vrrp_instance V {\nvirtual_ipaddress { 192.0.2.10/24 }\ntrack_script { alive }\n" + tt.lines + "}\n"
		file, problems := config.LoadBytes("x", []byte(text), config.Options{HostName: "lb1"})
		if file == nil {
			t.Fatal(problems)
		}
		if got := Offers(file, strings.Fields(tt.tracked), func(process string) string { return process }); len(got) != 1 || !strings.HasSuffix(got[0].Gain, tt.want) {
			t.Errorf("%+v: the offers are %q", tt, got)
		}
	}
}

func TestWhichUnitSkipsTheBoot(t *testing.T) {
	for properties, want := range map[string]bool{
		"UnitFileState=enabled WantedBy=multi-user.target":              false,
		"UnitFileState=disabled":                                        true,
		"UnitFileState=disabled WantedBy=raftvip-track@haproxy.service": true,
		"UnitFileState=disabled WantedBy=app.target":                    false,
		"UnitFileState=disabled RequiredBy=app.service":                 false,
		"UnitFileState=disabled TriggeredBy=haproxy.socket":             false,
		"UnitFileState=disabled BoundBy=app.service":                    false,
		"UnitFileState=disabled UpheldBy=app.target":                    false,
		"UnitFileState=generated":                                       false,
	} {
		if got := shown(properties, "").SkipsBoot(); got != want {
			t.Errorf("%s: got %v, want %v", properties, got, want)
		}
	}
}

func TestServiceIsFoundByItsMainProcess(t *testing.T) {
	proc := t.TempDir()
	for pid, p := range map[string][2]string{
		"10": {"hapee-lb", "hapee-3.0-lb"}, "11": {"hapee-lb", "hapee-3.0-lb"}, "21": {"java", "supervisor"},
		"30": {"redis-server", "redis@a"}, "40": {"redis-server", "redis@b"}, "50": {"a-very-long-pro", "long"},
	} {
		testutil.Must(t, os.Mkdir(proc+"/"+pid, 0o700))
		testutil.WriteFile(t, proc+"/"+pid+"/comm", p[0]+"\n", 0o600)
		testutil.WriteFile(t, proc+"/"+pid+"/cgroup", "0::/system.slice/"+p[1]+".service\n", 0o600)
	}
	mains := map[string]int{"hapee-3.0-lb": 10, "supervisor": 20, "redis@a": 30, "redis@b": 40, "long": 50, "nginx": 60}
	finder := Finder{
		Show:  func(service string) (int, bool) { return mains[service], mains[service] != 0 },
		Units: func(process string) map[int]string { return UnitsOfProcesses(proc, process) },
	}
	for process, want := range map[string]string{
		"hapee-lb": "hapee-3.0-lb", "nginx": "nginx", "a-very-long-program": "long", "java": "", "redis-server": "", "absent": "",
	} {
		if got := finder.ServiceOf(process); got != want {
			t.Errorf("ServiceOf(%q) = %q, want %q", process, got, want)
		}
	}
}
