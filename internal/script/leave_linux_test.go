package script

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestCommandOutlivesTheDaemonAndTheService(t *testing.T) {
	for _, remote := range []bool{false, true} {
		stopService := func() {}
		if remote {
			stopService = serveScripts(t, scriptSocket(t))
		}
		r, dir := NewExecutor(), t.TempDir()
		daemon, exit := context.WithCancel(t.Context())
		go r.Serve(daemon)
		c := ownScript(t, "cd "+dir+"; echo $$ >pid; until test -e go; do sleep 0.01; done; echo output && touch done")
		c.Outlives = true
		waiting, giveUp := context.WithCancelCause(t.Context())
		result := make(chan Result, 1)
		go func() { result <- r.Run(waiting, c) }()
		pid := testutil.PIDIn(t, filepath.Join(dir, "pid"))
		giveUp(ErrLeave)
		left := testutil.Receive(t, result, "the end of the wait").Left
		exit()
		<-r.stopped
		stopService()
		if left == nil || left.PID != pid || !left.Runs() {
			t.Fatalf("remote %t: Run has left %+v, want the running process %d", remote, left, pid)
		}
		testutil.WriteFile(t, filepath.Join(dir, "go"), "", 0o600)
		testutil.Eventually(t, "the script to end", func() bool { return !left.Runs() })
		if _, err := os.Stat(filepath.Join(dir, "done")); err != nil {
			t.Errorf("remote %t: the script has not finished: %v", remote, err)
		}
	}
}
