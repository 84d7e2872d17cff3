package script

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

// scriptSocket has the runners that are made from now on use a script service.
func scriptSocket(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	t.Setenv(EnvScriptSocket, path)
	return path
}

func serveScripts(t *testing.T, path string) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- ServeScripts(ctx, path, func() { close(ready) }) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := testutil.Receive(t, ended, "the service to end"); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	testutil.Receive(t, ready, "the service to listen")
	return stop
}

func ownScript(t *testing.T, text string) Command {
	t.Helper()
	return sh(t, text).as(strconv.Itoa(os.Geteuid()))
}

// sleeper starts a script that does not end by itself, and returns a wait for its end.
func sleeper(t *testing.T, r *Executor) (p Process, awaitEnd func()) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "pid")
	p = r.Start(ownScript(t, "echo $$ >"+file+"; exec sleep 100"))
	pid := testutil.PIDIn(t, file)
	return p, func() {
		testutil.Eventually(t, "the script to end", func() bool { return syscall.Kill(pid, 0) != nil })
	}
}

func TestServiceGivesTheSameOutcomes(t *testing.T) {
	local := newExec(t)
	serveScripts(t, scriptSocket(t))
	remote := newExec(t)
	for name, c := range map[string]Command{
		"success":        ownScript(t, "true"),
		"output":         ownScript(t, "echo out; echo err >&2; exit 3"),
		"signal":         ownScript(t, "kill -9 $$"),
		"surroundings":   ownScript(t, "cat; pwd; umask; env | sort | cksum; ls /proc/self/fd; exit 1"),
		"no UTF-8":       cmd("/bin/sh", "-c", `printf %s "$0" | cksum; exit 1`, "\xff"),
		"no interpreter": cmd(testutil.WriteFile(t, filepath.Join(t.TempDir(), "x"), "#!/no/such\n", 0o755)),
		"another user":   cmd("/bin/sh", "-c", "id; exit 1").as("nobody"),
	} {
		if got, want := testutil.Receive(t, remote.Start(c).Done(), name), testutil.Receive(t, local.Start(c).Done(), name); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
	p, _ := sleeper(t, remote)
	p.Signal(syscall.SIGKILL)
	if got := testutil.Receive(t, p.Done(), "the killed script"); got != Signalled(syscall.SIGKILL) {
		t.Errorf("killed: %+v", got)
	}
}

func TestServiceEndsScriptsOfADaemonThatIsGone(t *testing.T) {
	serveScripts(t, scriptSocket(t))
	r := NewExecutor()
	ctx, cancel := context.WithCancel(t.Context())
	go r.Serve(ctx)
	p, awaitEnd := sleeper(t, r)
	cancel()
	testutil.Receive(t, p.Done(), "the run to be given up")
	awaitEnd()
}

func TestScriptServiceIsUnavailable(t *testing.T) {
	path := scriptSocket(t)
	stop, r := serveScripts(t, path), newExec(t)
	p, awaitEnd := sleeper(t, r)
	stop()
	awaitEnd()
	if got := testutil.Receive(t, p.Done(), "the lost run"); !got.Starved {
		t.Errorf("a run that was lost counts: %+v", got)
	}
	if got := testutil.Receive(t, r.Start(cmd("/bin/true")).Done(), "the run"); got.Starved || !strings.Contains(got.Text, "does not answer") {
		t.Errorf("without the service: %+v", got)
	}
	p = r.Start(cmd("/bin/false"))
	testutil.Eventually(t, "the run to wait", func() bool { return p.Output() != "" })
	serveScripts(t, path)
	if got := testutil.Receive(t, p.Done(), "the run"); got != Exited(1) {
		t.Errorf("with the service back: %+v", got)
	}
}

func TestUmaskAppliesToItsScriptAlone(t *testing.T) {
	local := newExec(t)
	serveScripts(t, scriptSocket(t))
	for name, r := range map[string]*Executor{"a child": local, "the service": newExec(t)} {
		maskOf := func(u Umask) string {
			c := ownScript(t, "umask")
			c.Policy.Umask = u
			return strings.TrimSpace(r.Run(t.Context(), c).Output)
		}
		inherited := maskOf(Umask{})
		for want, u := range map[string]Umask{"0177": {Bits: 0o177, Set: true}, "0000": {Set: true}} {
			if got, next := maskOf(u), maskOf(Umask{}); got != want || next != inherited {
				t.Errorf("%s: the script has the mask %s, and the next one %s; want %s and %s", name, got, next, want, inherited)
			}
		}
	}
}
