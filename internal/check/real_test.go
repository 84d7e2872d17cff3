package check

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/check/checktest"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
)

// TestChecksRunRealScripts runs everything together, with real processes.
func TestChecksRunRealScripts(t *testing.T) {
	dir := t.TempDir()
	flag := testutil.WriteFile(t, filepath.Join(dir, "flag"), "", 0o644)
	good := testutil.WriteFile(t, filepath.Join(dir, "good.sh"), "#!/bin/sh\ntest -e "+flag+" || { echo no flag; exit 1; }\n", 0o755)
	slow := testutil.WriteFile(t, filepath.Join(dir, "slow.sh"), "#!/bin/sh\nsleep 1000 & echo $! > "+dir+"/pid\nwait\n", 0o755)
	conf := testConfig(
		&config.Script{Name: "good", Argv: []string{good}, Interval: 20 * ms, Timeout: 10 * time.Second},
		&config.Script{Name: "slow", Argv: []string{slow}, Interval: time.Minute, Timeout: 300 * ms, Weight: -10},
	)
	if os.Geteuid() == 0 {
		conf.Global.ScriptUser = "root" // the host may have keepalived_script, who cannot read dir
	}
	k, changes := subscribed(Config{Config: conf, Links: checktest.NewFakeLinks("eth0")})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- k.Run(ctx) }()
	until := func(what string, ok func(Report) bool) {
		t.Helper()
		for !ok(k.Report()) {
			testutil.Receive(t, changes, what)
		}
	}
	until("both results", func(r Report) bool { return r.Ready && r.Priority == 90 && len(r.Faults) == 0 })
	child := testutil.PIDIn(t, filepath.Join(dir, "pid"))
	testutil.Eventually(t, "the slow script's child to be killed", func() bool { return testutil.ProcessGone(child) })
	testutil.Must(t, os.Remove(flag))
	until("the failure", func(r Report) bool {
		return len(r.Faults) == 1 && r.Faults[0] == "script good failed (exited with status 1): no flag"
	})
	testutil.WriteFile(t, flag, "", 0o644)
	until("the recovery", func(r Report) bool { return len(r.Faults) == 0 })
	k.Reload(testConfig(&config.Script{Name: "hang", Argv: []string{"sleep", "1000"}, Timeout: time.Hour}))
	cancel()
	if err := testutil.Receive(t, ended, "Run to end"); err != nil {
		t.Error(err)
	}
}

// Nothing may be owned before startup_script has ended, whatever the checks say.
func TestNotReadyBeforeStartup(t *testing.T) {
	file := testConfig()
	file.Startup = config.Once{Hook: &config.Hook{Keyword: "startup_script"}}
	var changed wait.Signal
	changes := make(wait.Token, 9)
	changed.Subscribe(changes)
	k := New(Config{Config: file, Links: checktest.NewFakeLinks("eth0"), Changed: &changed})
	k.setLinks(map[string]bool{"eth0": true})
	if r := k.Report(); r.Ready || len(r.Faults) > 0 {
		t.Errorf("%+v", r)
	}
	k.Started()
	if r := k.Report(); !r.Ready || len(changes) != 2 {
		t.Errorf("told %d times: %+v", len(changes), r)
	}
}
