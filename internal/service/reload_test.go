package service

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestStatOfAProcess(t *testing.T) {
	got, exists := parseStat("42 (a) b (c) T 7 42 42 0 -1 4194560 1 0 0 0 30 12 0 0 20 0 1 0 1234 1000 10\n")
	if want := (Process{PID: 42, Parent: 7, Name: "a) b (c", Stopped: true, Ticks: 42, Started: 12340 * time.Millisecond}); got != want || !exists {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if _, exists := parseStat(""); exists {
		t.Error("a process that has ended exists")
	}
}

func TestOnlyAMasterIsReloaded(t *testing.T) {
	all := []Process{{PID: 10, Name: "haproxy"}, {Parent: 10, Name: "sh", Started: 9}, {Parent: 10, Name: "haproxy", Started: 5}, {Parent: 10, Name: "haproxy", Started: 2}}
	if master, loaded := masterOf(all, 10); master != all[0] || loaded != 5 {
		t.Errorf("the master is %+v, loaded at %d", master, loaded)
	}
	if master, _ := masterOf(all[:2], 10); master != (Process{}) {
		t.Errorf("%+v has no worker", master)
	}
}

func TestEditedConfigurationIsFound(t *testing.T) {
	dir, hourAgo := t.TempDir(), time.Now().Add(-time.Hour)
	testutil.Must(t, os.WriteFile(dir+"/a.cfg", nil, 0o600))
	for _, c := range []struct {
		program, line string
		want          []string
	}{
		{"haproxy", "haproxy\x00-f\x00" + dir + "/a.cfg\x00-f\x00" + dir + "\x00", []string{dir, dir}},
		{"nginx", "nginx: master process /usr/sbin/nginx -c " + dir + "/a.cfg", []string{dir}},
		{"nginx", "nginx: master process /usr/sbin/nginx -g daemon on;", []string{"/etc/nginx"}},
	} {
		if got := proxies[c.program].dirsIn(c.line); !slices.Equal(got, c.want) {
			t.Errorf("%q: %q, want %q", c.line, got, c.want)
		}
	}
	testutil.Must(t, unchangedSince(dir, time.Now().Add(time.Second)))
	if unchangedSince(dir, hourAgo) == nil || unchangedSince(dir+"/missing", time.Now()) == nil {
		t.Error("a new or a missing file passes as unchanged")
	}
}

func parsed(text string) directives {
	conf := make(directives)
	conf.add(text)
	return conf
}

func TestReloadIsAsLateAsOldWorkersAreCut(t *testing.T) {
	for _, c := range []struct {
		program, text string
		want          time.Duration
	}{
		{"haproxy", "global\n # hard-stop-after 5s\n", 0},
		{"haproxy", "hard-stop-after 15s # why\n", 15 * time.Second},
		{"haproxy", "hard-stop-after 15000", 15 * time.Second},
		{"haproxy", "hard-stop-after 1d", 24 * time.Hour},
		{"haproxy", "hard-stop-after 100ms", minLead},
		{"haproxy", `hard-stop-after "${LIMIT}"`, minLead},
		{"nginx", "worker_shutdown_timeout 10;", 10 * time.Second},
		{"nginx", "worker_shutdown_timeout 0;", 0},
	} {
		if got := proxies[c.program].lead(parsed(c.text)); got != c.want {
			t.Errorf("%q: %v, want %v", c.text, got, c.want)
		}
	}
}

func TestServersThatWereChangedAtRunTime(t *testing.T) {
	const header = "1\n# be_name srv_name srv_addr srv_admin_state srv_uweight srv_iweight srv_port\n"
	conf := parsed("server a 192.0.2.1:80 check\nserver off 192.0.2.2 disabled\nserver dns web.example:80\nserver six [2001:db8::1]:80\n")
	for row, unchanged := range map[string]bool{
		"web a 192.0.2.1 0 1 1 80":     true,
		"web off 192.0.2.2 5 1 1 0":    true,
		"web dns - 32 1 1 80":          true,
		"web six 2001:db8::1 0 1 1 80": true,
		"web a 192.0.2.1 1 1 1 80":     false,
		"web a 192.0.2.1 8 1 1 80":     false,
		"web a 192.0.2.1 0 0 1 80":     false,
		"web a 192.0.2.9 0 1 1 80":     false,
		"web a 192.0.2.1 0 1 1 81":     false,
		"web off 192.0.2.2 4 1 1 0":    false,
		"web new 192.0.2.3 0 1 1 80":   false,
	} {
		if err := unchangedIn(header+row+"\n\n", conf); (err == nil) != unchanged {
			t.Errorf("%s: %v", row, err)
		}
	}
	if unchangedIn("Permission denied\n", conf) == nil {
		t.Error("a refusal passes as unchanged")
	}
	for text, unchanged := range map[string]bool{
		"stats uri /": true,
		"stick-table type ip size 1k store http_req_rate(10s)": true,
		"stick-table type ip size 1k peers both\nstick on src": true,
		"stick-table type ip size 1k\nstick on src":            false,
		"stats admin if TRUE":                                  false,
		"load-server-state-from-file global":                   false,
		"stats socket " + t.TempDir() + "/x":                   false,
	} {
		if err := stateSurvives(t.Context(), nil, parsed(text)); (err == nil) != unchanged {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestPatternsThatWereChangedAtRunTime(t *testing.T) {
	dir := t.TempDir()
	testutil.WriteFile(t, dir+"/a.map", "# live\nsite \t blue one\r\n\n  b 2\n", 0o600)
	testutil.WriteFile(t, dir+"/large.map", strings.Repeat("#", maxPatternFile+1), 0o600)
	for _, c := range []struct {
		file, entries string
		unchanged     bool
	}{
		{"a.map", "0x1 b 2\n0x2 site blue one\n\n", true},
		{"a.map", "0x1 b 2\n0x2 site green\n\n", false},
		{"a.map", "0x1 b 2\n\n", false},
		{"virtual.map", "\n", true},
		{"virtual.map", "0x1 b 2\n\n", false},
		{"large.map", "\n", false},
	} {
		answers := map[string]string{
			"show acl":    "# id (file) description\n0 () acl 'src' file 'h.cfg' line 8.\n",
			"show acl #0": "0x3 192.0.2.1\n",
			"show map":    "# id (file) description\n5 (" + dir + "/" + c.file + ") pattern loaded from file\n",
			"show map #5": c.entries,
		}
		if err := patternsUnchanged(func(command string) (string, error) { return answers[command], nil }); (err == nil) != c.unchanged {
			t.Errorf("%s with %q: %v", c.file, c.entries, err)
		}
	}
}

func TestCertificatesThatWereChangedAtRunTime(t *testing.T) {
	const written, other = "SHA1 FingerPrint: A9993E364706816ABA3E25717850C26C9CD0D89D\n", "SHA1 FingerPrint: 00\n" // the first is that of "abc"
	dir := t.TempDir()
	for _, file := range []string{"/a.pem", "/a;b.pem"} {
		testutil.WriteFile(t, dir+file, "-----BEGIN CERTIFICATE-----\nYWJj\n-----END CERTIFICATE-----\n", 0o600)
	}
	for _, c := range []struct {
		name, details, conf string
		unchanged           bool
	}{
		{dir + "/a.pem", written, "", true},
		{dir + "/a.pem", other, "", false},
		{dir + "/a.pem", "Permission denied\n", "", false},
		{dir + "/a;b.pem", written, "", false},
		{dir + "/new.pem", written, "", false},
		{dir + "/new.pem", "Status: Empty\n", "", true},
		{"@web/site", written, "crt-base " + dir + "\nload crt \"a.pem\" alias site", true},
		{"@web/site", other, "load crt " + dir + "/a.pem alias site", false},
	} {
		answers := map[string]string{
			"show ssl cert":           "# transaction\n*" + c.name + "\n# filename\n" + c.name + "\n\n",
			"show ssl cert " + c.name: "Filename: " + c.name + "\n" + c.details,
		}
		if err := certificatesUnchanged(func(command string) (string, error) { return answers[command], nil }, parsed(c.conf)); (err == nil) != c.unchanged {
			t.Errorf("%s with %q: %v", c.name, c.details, err)
		}
	}
	testutil.Must(t, certificatesUnchanged(func(string) (string, error) { return "Unknown command\n", nil }, nil))
}

func TestProxyThatGoesOnIsSparedForAnotherGroup(t *testing.T) {
	for job, reloads := range map[string]bool{"": false, "restart": true} {
		if _, err := proxies["nginx"].examine(t.Context(), os.Getpid(), time.Now(), job, true); (err == nil) != reloads {
			t.Errorf("job %q: %v", job, err)
		}
	}
}

func TestConnectionsOfOtherProgramsCauseNoReload(t *testing.T) {
	listening := []Port{{Number: 80, Service: "haproxy"}, {Number: 22}}
	if mayServe(listening, "haproxy", []uint16{22}) || !mayServe(listening, "haproxy", []uint16{22, 80}) {
		t.Error("known ports do not decide")
	}
	if !mayServe(listening, "haproxy", nil) || !mayServe(listening, "nginx", []uint16{22}) {
		t.Error("unknown ports prevent a reload")
	}
}
