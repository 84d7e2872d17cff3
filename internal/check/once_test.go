package check

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRunnerRuns(t *testing.T) {
	r := &Runner{newExec(t)}
	dir := t.TempDir()
	for text, want := range map[string]Result{
		`echo "$1 $X"`:           {Exited: true, Text: "succeeded", Output: "word told"},
		"echo sorry >&2; exit 3": {Exited: true, Status: 3, Text: "failed (exited with status 3)", Output: "sorry"},
		"kill -9 $$":             {Text: "failed due to signal 9 (killed)"},
	} {
		path := write(t, filepath.Join(dir, "hook.sh"), "#!/bin/sh\n"+text+"\n", 0o755)
		if got := r.Run(t.Context(), Command{Argv: []string{path, "word"}, User: "root", Env: []string{"X=told"}, Timeout: time.Minute}); got != want {
			t.Errorf("%s: %+v, want %+v", text, got, want)
		}
	}
	if got := r.Run(t.Context(), Command{Argv: []string{"/does/not/exist"}, User: "root"}); got.Exited || !strings.Contains(got.Text, "no such file") {
		t.Errorf("%+v", got)
	}
}

// What has taken too long is ended with all that it has started.
func TestRunnerEndsTheGroup(t *testing.T) {
	r := &Runner{newExec(t)}
	pids := filepath.Join(t.TempDir(), "pid")
	path := write(t, filepath.Join(t.TempDir(), "hook.sh"), "#!/bin/sh\nsleep 1000 &\necho $! > "+pids+"\nwait\n", 0o755)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan Result, 1)
	go func() { done <- r.Run(ctx, Command{Argv: []string{path}, User: "root"}) }()
	pid := pidIn(t, pids)
	cancel()
	if got := receive(t, done, "the end of the hook"); got.Exited || !strings.Contains(got.Text, "was ended") {
		t.Errorf("%+v", got)
	}
	eventually(t, "the end of what it started", func() bool {
		b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
		return err != nil || strings.Contains(string(b), ") Z ")
	})
}

func TestRunnerGivesUp(t *testing.T) {
	for name, c := range map[string]struct {
		run  fakeRun
		took time.Duration
		text string
	}{
		"heeds SIGTERM":       {fakeRun{never: true}, time.Minute, "timed out after 1m"},
		"does not":            {fakeRun{never: true, deaf: true}, time.Minute + killGrace, "timed out after 1m"},
		"cannot be ended":     {fakeRun{never: true, immortal: true}, time.Minute + killGrace + giveUp, "timed out after 1m, and cannot be killed"},
		"ends by itself":      {fakeRun{takes: time.Second, out: succeeded()}, time.Second, "succeeded"},
		"ends with a failure": {fakeRun{takes: time.Second, out: exited(7)}, time.Second, "failed (exited with status 7)"},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			fake := newFakeRunner(always(c.run))
			begin := time.Now()
			got := (&Runner{fake}).Run(t.Context(), Command{Argv: []string{"x"}, Timeout: time.Minute})
			if took := time.Since(begin); took != c.took || got.Text != c.text {
				t.Errorf("%s: after %v: %+v", name, took, got)
			}
			close(fake.quit)
		})
	}
}

// Nothing may be owned before startup_script has ended, whatever the checks say.
func TestNotReadyBeforeStartup(t *testing.T) {
	file := testConfig()
	file.Startup = config.Once{Hook: &config.Hook{Keyword: "startup_script"}}
	told := 0
	k := New(Config{Config: file, Links: NewFakeLinks("eth0"), Observe: func() { told++ }})
	k.setLinks(map[string]bool{"eth0": true})
	if r := k.Report(); r.Ready || len(r.Faults) > 0 {
		t.Errorf("%+v", r)
	}
	k.Started()
	if r := k.Report(); !r.Ready || told != 2 {
		t.Errorf("told %d times: %+v", told, r)
	}
}
