package service

import (
	"os"
	"slices"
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
