package service

import (
	"errors"
	"os"
	"os/exec"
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
	if master, workers := masterOf(all, 10); master != all[0] || !slices.Equal(workers, all[2:]) {
		t.Errorf("the master is %+v, with the workers %+v", master, workers)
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

func TestReplacedWorkerIsNoLoad(t *testing.T) {
	workers := []Process{{PID: 1, Started: 2}, {PID: 2, Started: 5}, {PID: 3, Started: 9}}
	titles := map[int]string{1: "nginx: worker process is shutting down", 2: "nginx: worker process", 3: "nginx: worker process"}
	for program, want := range map[string]time.Duration{"nginx": 5, "haproxy": 9} {
		if got := proxies[program].loadedAt(workers, func(pid int) string { return titles[pid] }); got != want {
			t.Errorf("%s has loaded its files at %d, want %d", program, got, want)
		}
	}
}

func TestStopLoadsNoEditOfAnIncludedFile(t *testing.T) {
	main, elsewhere, linked := t.TempDir(), t.TempDir(), t.TempDir()
	testutil.Must(t, os.Symlink(linked, main+"/sites"))
	testutil.WriteFile(t, main+"/nginx.conf", "http { include sites/*; include nginx.conf; }\n", 0o600)
	testutil.WriteFile(t, linked+"/a", "include "+elsewhere+"/*.conf;\n", 0o600)
	testutil.WriteFile(t, elsewhere+"/b.conf", "", 0o600)
	master := exec.Command("/bin/sh", "-s", "--", "-c", main+"/nginx.conf")
	stdin, err := master.StdinPipe()
	testutil.Must(t, err)
	testutil.Must(t, master.Start())
	defer func() { testutil.Must(t, errors.Join(stdin.Close(), master.Wait())) }()
	const tick = 20 * time.Millisecond // of an inode's clock
	for _, file := range []string{linked + "/a", elsewhere + "/b.conf"} {
		time.Sleep(tick)
		loaded := time.Now()
		if _, err := proxies["nginx"].examine(master.Process.Pid, loaded, "stop"); err != nil {
			t.Errorf("before the edit of %s: %v", file, err)
		}
		time.Sleep(tick)
		testutil.Must(t, os.Chmod(file, 0o640))
		for job, loads := range map[string]bool{"stop": false, "restart": true} {
			if _, err := proxies["nginx"].examine(master.Process.Pid, loaded, job); (err == nil) != loads {
				t.Errorf("%s after the edit of %s: %v", job, file, err)
			}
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
