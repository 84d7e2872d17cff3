package announce

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
)

// command makes a driver of a shell script.
func command(t *testing.T, text string) *process {
	t.Helper()
	path := filepath.Join(t.TempDir(), "driver.sh")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	runner := script.NewExecutor()
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan struct{})
	go func() { defer close(served); runner.Serve(ctx) }()
	p := &process{
		log: testutil.Logger(t, "lb1"), runner: runner, maySingle: true,
		command: func() (script.Command, error) { return script.Command{Argv: []string{"/bin/sh", path}, Own: true}, nil },
		hello:   message.Request{Do: message.Hello, Node: "lb1", DeadlineMS: 10_000},
		lease:   func(string) ownership { return ownership{7, boottime.Now() + time.Minute} },
		died:    func() {},
	}
	t.Cleanup(func() { p.Close(); stop(); <-served })
	return p
}

func ensure(deadline time.Duration) message.Request {
	return message.Request{Do: message.Ensure, Node: "lb1", Group: "g", Epoch: 7, DeadlineMS: deadline.Milliseconds()}
}

// A driver that goes on is asked as one process, and one that ends as many.
func TestPersistentAndOneShotDriversAreDetected(t *testing.T) {
	const say = `say() { printf '{"ok": true, "holder": "%s %s"}\n' $$ "$1"; }` + "\n"
	for name, script := range map[string]string{
		"many": say + `read -r line; say "$RAFTVIP_DO $RAFTVIP_TERM"`,
		"one":  say + `while read -r line; do case $line in *'"do":"lease"'*) ;; *'"lease_ms":5'*) say "ensure 7" ;; *) say hello ;; esac; done`,
	} {
		p := command(t, script)
		processes := make(map[string]bool)
		for range 3 {
			p.Renew("g", 7)
			a := p.Ask(t.Context(), ensure(10*time.Second))
			if !a.OK || !strings.HasSuffix(a.Holder, " ensure 7") {
				t.Fatalf("%s: %+v %v", name, a, a.Error)
			}
			processes[a.Holder] = true
		}
		if many := name == "many"; many != (len(processes) == 3) || p.isSingle() != many {
			t.Errorf("%s: %d processes, found out %v", name, len(processes), p.isSingle())
		}
	}
}

// Whatever a driver does, who asks it has an answer in time, and who renews a lease does not wait.
func TestMisbehavingDriverBlocksNoCaller(t *testing.T) {
	const hello = `read -r line; echo '{"ok": true}'` + "\n"
	for name, tt := range map[string]struct {
		script, says string
		class        message.Class
	}{
		"hangs":                     {hello + "sleep 1000", "did not answer ensure within", message.Retryable},
		"is stopped":                {hello + "kill -STOP $$", "did not answer ensure within", message.Retryable},
		"floods its output":         {hello + "yes", "did not answer ensure within", message.Retryable},
		"floods its errors":         {hello + "yes >&2", "did not answer ensure within", message.Retryable},
		"writes a line without end": {hello + "tr '\\0' x </dev/zero", "wrote a line of more than", message.Retryable},
		"fails at once":             {"echo no such thing >&2; exit 3", "exited with status 3): no such thing", message.Retryable},
		"fails later":               {hello + "read -r line; exit 3", "exited with status 3", message.Retryable},
		"speaks another language":   {`read -r line; echo '{"ok": true, "version": 99}'; cat`, "version 99", message.Config},
		"does not say why":          {hello + `read -r line; echo '{"ok": false}'; cat >/dev/null`, "did not say why", message.Retryable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := command(t, tt.script)
			deadline := 20 * time.Second // outlasts a pause of the machine
			if expectsTimeout := strings.HasPrefix(tt.says, "did not answer"); expectsTimeout {
				deadline = 100 * time.Millisecond
			}
			a := p.Ask(t.Context(), ensure(deadline))
			if a.OK || a.Error.Class != tt.class || !strings.Contains(a.Error.Text, tt.says) {
				t.Errorf("%+v: %v", a, a.Error)
			}
			for range 100_000 {
				p.Renew("g", 7)
			}
			if name == "does not say why" {
				return // it may be asked again
			}
			for tries := 0; ; tries++ {
				p.mu.Lock()
				ended := p.now == nil
				p.mu.Unlock()
				if ended {
					break
				}
				if tries == 2000 {
					t.Fatal("it still runs")
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
}

// After a failure a driver is not started again at once, unless an owner needs it.
func TestFailedDriverIsRestartedWithBackoff(t *testing.T) {
	p := command(t, "exit 1")
	p.Ask(t.Context(), ensure(time.Second))
	if a := p.Ask(t.Context(), ensure(time.Second)); a.Error.RetryAfterMS == 0 {
		t.Errorf("started again at once: %+v", a.Error)
	}
	p.Hurry()
	if a := p.Ask(t.Context(), ensure(time.Second)); a.Error.RetryAfterMS != 0 {
		t.Errorf("not started for an owner: %+v", a.Error)
	}
}

// A runs runner counts what it is asked to run.
type runs int

func (r *runs) Run(context.Context, script.Command) script.Result { *r++; return script.Result{} }

// What waits for its turn when the level changes is not asked any more: no command is started for it.
func TestQueuedRequestIsDroppedWhenOwnershipChanges(t *testing.T) {
	p := command(t, "")
	var started runs
	p.runner, p.single = &started, true
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if a := p.Ask(ctx, ensure(time.Second)); a.OK {
		t.Errorf("%+v", a)
	}
	if p.Close(); started != 0 {
		t.Error("a command was started")
	}
}
