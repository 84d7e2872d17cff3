package cli

import (
	"context"
	"io"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A worker that ignores SIGTERM must not outlive its shell, however the shell ends.
func TestWorkersEndWithTheCommand(t *testing.T) {
	for name, end := range map[string]func(leases chan<- api.Lease, refused chan<- error, shell int){
		"ownership moves":    func(leases chan<- api.Lease, _ chan<- error, _ int) { leases <- api.Lease{} },
		"the shell dies":     func(_ chan<- api.Lease, _ chan<- error, shell int) { _ = syscall.Kill(shell, syscall.SIGKILL) },
		"the daemon refuses": func(_ chan<- api.Lease, refused chan<- error, _ int) { refused <- context.Canceled },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			w := whileOwner{talk: io.Discard, grace: 100 * time.Millisecond, argv: []string{"sh", "-c",
				`echo $$ >"$0/shell"; sh -c 'trap "" TERM; echo $$ >"$0/worker"; exec sleep 60' "$0" >/dev/null 2>&1 & wait`, dir}}
			leases, refused, done := make(chan api.Lease), make(chan error, 2), make(chan error, 1)
			go func() { done <- w.supervise(leases, refused, nil) }()
			leases <- api.Lease{Owner: true, Term: 1, End: (boottime.Now() + time.Hour).Seconds()}
			worker := testutil.PIDIn(t, filepath.Join(dir, "worker"))
			end(leases, refused, testutil.PIDIn(t, filepath.Join(dir, "shell")))
			testutil.Eventually(t, "the worker to be killed", func() bool { return testutil.ProcessGone(worker) })
			refused <- context.Canceled
			testutil.Receive(t, done, "the end of run-while-owner")
		})
	}
}
