package script

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// newExec returns a runner that runs until the test ends.
func newExec(t *testing.T) *Executor {
	t.Helper()
	r := NewExecutor()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); r.Serve(ctx) }()
	t.Cleanup(func() { cancel(); testutil.Receive(t, ended, "the runner to end") })
	return r
}

// sh writes a shell script and returns the command to run it.
func sh(t *testing.T, text string) Command {
	t.Helper()
	return cmd(testutil.WriteFile(t, filepath.Join(t.TempDir(), "chk.sh"), "#!/bin/sh\n"+text+"\n", 0o755))
}

// cmd returns a command that runs as the test's user, also on a host that has DefaultUser.
func cmd(argv ...string) Command {
	if os.Geteuid() == 0 {
		return Command{Argv: argv, Policy: Policy{User: "root"}}
	}
	return Command{Argv: argv}
}

// needRoot skips a test that needs root, or fails it if such tests were requested.
func needRoot(t *testing.T) {
	t.Helper()
	netlab.Require(t, netlab.Netns)
}

func (c Command) as(user string) Command {
	c.User = user
	return c
}

func TestExecReportsExitStatusAndOutput(t *testing.T) {
	t.Setenv("PATH", "/usr/bin:/bin") // a directory that the user may not search gives another error
	r := newExec(t)
	dir := t.TempDir()
	file := testutil.WriteFile(t, filepath.Join(dir, "up"), "", 0o644)
	noInterp := testutil.WriteFile(t, filepath.Join(dir, "nointerp"), "#!/no/such/interpreter\n", 0o755)
	garbage := testutil.WriteFile(t, filepath.Join(dir, "garbage"), "\x00\x01", 0o755)
	secure := func(c Command) Command { c.Policy.Secure = true; c.User = "root"; return c }
	for _, tt := range []struct {
		name   string
		cmd    Command
		text   string
		output string
	}{
		{"exit 0", sh(t, "echo fine; exit 0"), "succeeded", ""},
		{"exit 1", sh(t, "exit 1"), "failed (exited with status 1)", ""},
		{"exit 255", sh(t, "exit 255"), "failed (exited with status 255)", ""},
		{"signal", sh(t, "kill -9 $$"), "failed due to signal 9 (killed)", ""},
		{"output of both streams", sh(t, "echo one; echo two >&2; exit 3"), "failed (exited with status 3)", "one\ntwo"},
		{"much output: the end is kept", sh(t, "i=0; while [ $i -lt 20000 ]; do echo line $i; i=$((i+1)); done; exit 1"), "failed (exited with status 1)", "line 19999"},
		{"arguments are not for a shell", cmd("/bin/sh", "-c", `echo "$0:$1"; exit 1`, "*", "a b"), "failed (exited with status 1)", "*:a b"},
		{"bare name", cmd("false"), "failed (exited with status 1)", ""},
		{"missing command", cmd(filepath.Join(dir, "none")), "failed (cannot run: " + dir + "/none: no such file or directory)", ""},
		{"unknown name", cmd("no-such-command"), "failed (cannot run: no-such-command: not found in PATH", ""},
		{"not executable", cmd(file), "failed (cannot run: " + file + ": is not executable)", ""},
		{"missing interpreter", cmd(noInterp), "failed (cannot run: " + noInterp + ": its interpreter does not exist)", ""},
		{"not a program", cmd(garbage), "failed (cannot run: " + garbage + ": exec format error)", ""},
		{"no command", cmd(), "failed (cannot run: empty command)", ""},
		{"unknown user", cmd("true").as("no-such-user"), "failed (cannot run: its user or group does not exist)", ""},
		{"file can be opened", cmd("<" + file), "succeeded", ""},
		{"file can be opened, with a space", cmd("<", file), "succeeded", ""},
		{"file cannot be opened", cmd("<" + dir + "/none"), "failed (cannot open " + dir + "/none: no such file or directory)", ""},
		{"script security, insecure", secure(cmd(testutil.WriteFile(t, filepath.Join(dir, "ww"), "#!/bin/sh\n", 0o757))), "ww is writable by group or others)", ""},
		{"script security, interpreter's argument", secure(cmd("/bin/sh", filepath.Join(dir, "ww"))), "ww is writable by group or others)", ""},
		{"script security, in a shell's words", secure(cmd("/bin/sh", "-c", "exec "+filepath.Join(dir, "ww")+" 1")), "ww is writable by group or others)", ""},
		{"script security, interpreter", secure(cmd(testutil.WriteFile(t, filepath.Join(dir, "run-by-ww"), "#!"+filepath.Join(dir, "ww")+"\n", 0o755))), "ww is writable by group or others)", ""},
		{"script security, what is no file", secure(cmd("/bin/true", "/dev/null", filepath.Join(dir, "none"))), "succeeded", ""},
		{"script security, secure", secure(cmd("/bin/true")), "succeeded", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.cmd.Policy.Secure {
				needRoot(t)
			}
			out := testutil.Receive(t, r.Start(tt.cmd).Done(), "the outcome")
			if out.OK != (tt.text == "succeeded") || !strings.Contains(out.Text, tt.text) {
				t.Errorf("ok %v, %q; want %q", out.OK, out.Text, tt.text)
			}
			if !strings.HasSuffix(out.Output, tt.output) || len(out.Output) > tailSize || tt.output == "" && out.Output != "" {
				t.Errorf("output %q, want %q", out.Output, tt.output)
			}
		})
	}
}

// TestResourceExhaustionIsNotAScriptFailure: what cannot be run for want of descriptors or processes is no
// failure of what it checks.
func TestResourceExhaustionIsNotAScriptFailure(t *testing.T) {
	for err, starved := range map[error]bool{
		fmt.Errorf("make a pipe: %w", os.NewSyscallError("pipe2", syscall.EMFILE)):   true,
		fmt.Errorf("look up user x: %w", syscall.ENFILE):                             true,
		startError("/bin/true", &fs.PathError{Op: "fork/exec", Err: syscall.EAGAIN}): true,
		startError("/bin/true", &fs.PathError{Op: "fork/exec", Err: syscall.ENOMEM}): true,
		startError("/bin/true", &fs.PathError{Op: "fork/exec", Err: syscall.EACCES}): false,
	} {
		if out := notRun(err); out.OK || out.Starved != starved {
			t.Errorf("%v: %+v", err, out)
		}
	}
	r := newExec(t)
	c := cmd("/bin/true")
	if out := testutil.Receive(t, r.Start(c).Done(), "the outcome"); !out.OK {
		t.Fatal(out)
	}
	var old unix.Rlimit
	testutil.Must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &old))
	short := old
	short.Cur = 0
	testutil.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &short))
	outs := []Outcome{testutil.Receive(t, r.Start(c).Done(), "the outcome"), testutil.Receive(t, r.Start(cmd("</etc/passwd")).Done(), "the outcome")}
	testutil.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &old))
	for _, out := range outs {
		if out.OK || !out.Starved {
			t.Errorf("%+v", out)
		}
	}
}

// TestDeletedScriptIsAFailure: a script that is deleted after it has worked is a failure.
func TestDeletedScriptIsAFailure(t *testing.T) {
	r := newExec(t)
	c := sh(t, "exit 0")
	if out := testutil.Receive(t, r.Start(c).Done(), "the outcome"); !out.OK {
		t.Fatal(out)
	}
	testutil.Must(t, os.Remove(c.Argv[0]))
	if out := testutil.Receive(t, r.Start(c).Done(), "the outcome"); out.OK || !strings.Contains(out.Text, "no such file") {
		t.Errorf("%+v", out)
	}
}

// TestExecEnvironment: what a script finds around it.
func TestExecEnvironment(t *testing.T) {
	t.Setenv("IFS", "x")
	t.Setenv("LD_PRELOAD", "")
	t.Setenv("LD_LIBRARY_PATH", "/nowhere")
	t.Setenv("RAFTVIP_TEST_KEPT", "kept")
	r := newExec(t)
	c := sh(t, `env | grep -E '^(IFS|LD_PRELOAD|LD_LIBRARY_PATH|RAFTVIP_TEST_KEPT)='
pwd
readlink /proc/$$/fd/0
read -r pid comm state ppid pgrp session tty rest < /proc/$$/stat
[ "$pgrp" = "$$" ] && [ "$session" = "$$" ] && [ "$tty" = 0 ] && echo own session
exit 1`)
	out := testutil.Receive(t, r.Start(c).Done(), "the outcome")
	if want := "RAFTVIP_TEST_KEPT=kept\n/\n/dev/null\nown session"; out.Output != want {
		t.Errorf("output %q, want %q", out.Output, want)
	}
}

// TestScriptRunsAsItsUserAndGroups: the script's user, group and supplementary groups.
func TestScriptRunsAsItsUserAndGroups(t *testing.T) {
	needRoot(t)
	r := newExec(t)
	dir := t.TempDir()
	testutil.Must(t, os.Chmod(filepath.Dir(dir), 0o755))
	testutil.Must(t, os.Chmod(dir, 0o755))
	id := testutil.WriteFile(t, filepath.Join(dir, "id.sh"), "#!/bin/sh\nid -u; id -g; id -G; exit 1\n", 0o755)
	for _, tt := range []struct{ user, group, want string }{
		{"nobody", "", "65534\n65534\n65534"},
		{"nobody", "daemon", "65534\n1\n1 65534"},
		{"root", "", "0\n0\n"},
	} {
		c := cmd(id).as(tt.user)
		c.Group = tt.group
		if out := testutil.Receive(t, r.Start(c).Done(), "the outcome"); !strings.HasPrefix(out.Output, tt.want) {
			t.Errorf("%s:%s: %q (%s), want %q", tt.user, tt.group, out.Output, out.Text, tt.want)
		}
	}
	secret := testutil.WriteFile(t, filepath.Join(dir, "secret"), "", 0o700)
	if out := testutil.Receive(t, r.Start(cmd(secret).as("nobody")).Done(), "the outcome"); !strings.Contains(out.Text, "permission denied") {
		t.Errorf("executed what the user may not: %+v", out)
	}
}

// TestSignalReachesTheWholeProcessGroup: a signal reaches all of the group, and nothing of it
// outlives the run.
func TestSignalReachesTheWholeProcessGroup(t *testing.T) {
	r := newExec(t)
	dir := t.TempDir()
	for _, tt := range []struct{ name, text string }{
		{"children get the signal", "sleep 1000 &\necho $! > " + dir + "/pid0\nwait"},
		{"children that do not heed it are killed", "sh -c 'trap \"\" TERM; echo $$ > " + dir + "/pid1; while :; do sleep 0.05; done' &\nwait"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			file := filepath.Join(dir, "pid"+strconv.Itoa(strings.Count(tt.text, "pid1")))
			p := r.Start(sh(t, tt.text))
			child := testutil.PIDIn(t, file)
			p.Signal(syscall.SIGTERM)
			if out := testutil.Receive(t, p.Done(), "the outcome"); out.Text != "failed due to signal 15 (terminated)" {
				t.Errorf("outcome %+v", out)
			}
			testutil.Eventually(t, "the child to end", func() bool { return testutil.ProcessGone(child) })
		})
	}
	t.Run("a signal before the start", func(t *testing.T) {
		p := &execProcess{end: make(chan Outcome, 1)}
		p.Signal(syscall.SIGTERM)
		out := make(chan Outcome, 1)
		go func() { out <- r.perform(cmd("sleep", "1000"), p) }()
		if o := testutil.Receive(t, out, "the outcome"); o.Text != "failed due to signal 15 (terminated)" {
			t.Errorf("outcome %+v", o)
		}
	})
}

// TestBackgroundChildNeitherDelaysNorIsKilled: something that a script leaves behind and that holds its output
// neither delays the outcome, nor is it killed, nor does writing break it.
func TestBackgroundChildNeitherDelaysNorIsKilled(t *testing.T) {
	r := newExec(t)
	dir := t.TempDir()
	p := r.Start(sh(t, fmt.Sprintf(`echo started
(trap 'touch %[1]s/broken' PIPE; echo $(exec sh -c 'echo $PPID') > %[1]s/pid; while [ ! -e %[1]s/stop ]; do sleep 0.02; done
 i=0; while [ $i -lt 3000 ]; do echo filling the pipe with more than fits into it at once || touch %[1]s/broken; i=$((i+1)); done; touch %[1]s/written) &
exit 1`, dir)))
	out := testutil.Receive(t, p.Done(), "the outcome")
	if out.Output != "started" || out.Text != "failed (exited with status 1)" {
		t.Errorf("outcome %+v", out)
	}
	daemon := testutil.PIDIn(t, filepath.Join(dir, "pid"))
	if testutil.ProcessGone(daemon) {
		t.Error("the daemon was killed")
	}
	testutil.WriteFile(t, filepath.Join(dir, "stop"), "", 0o644)
	testutil.Eventually(t, "the daemon to have written", func() bool { _, err := os.Stat(dir + "/written"); return err == nil })
	if _, err := os.Stat(dir + "/broken"); err == nil {
		t.Error("the daemon's writes failed")
	}
}

// holdersOf counts the descriptors of a pipe in the processes that match a pattern.
func holdersOf(t *testing.T, pipe, pids string) (n int) {
	t.Helper()
	fds, err := filepath.Glob("/proc/" + pids + "/fd/*")
	testutil.Must(t, err)
	for _, fd := range fds {
		if target, err := os.Readlink(fd); err == nil && target == pipe {
			n++
		}
	}
	return n
}

func TestBackgroundChildOutlivesTheDaemonAndCostsItNoDescriptor(t *testing.T) {
	for _, service := range []bool{false, true} {
		t.Run(fmt.Sprint("service=", service), func(t *testing.T) {
			stopService := func() {}
			if service {
				stopService = serveScripts(t, scriptSocket(t))
			}
			r, dir := NewExecutor(), t.TempDir()
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { defer close(ended); r.Serve(ctx) }()
			p := r.Start(ownScript(t, fmt.Sprintf(`readlink /proc/$$/fd/2; cd %s
(while [ ! -e stop ] && [ -e "$PWD" ]; do sleep 0.02; done; seq 100000 && touch written) &
exit 1`, dir)))
			pipe := testutil.Receive(t, p.Done(), "the outcome").Output
			if held := holdersOf(t, pipe, "self"); held != 0 || !strings.HasPrefix(pipe, "pipe:") {
				t.Errorf("the daemon has %d descriptors of %q", held, pipe)
			}
			stop()
			<-ended
			stopService()
			testutil.WriteFile(t, filepath.Join(dir, "stop"), "", 0o644)
			testutil.Eventually(t, "the child to have written", func() bool { _, err := os.Stat(dir + "/written"); return err == nil })
			testutil.Eventually(t, "the reader to end with the child", func() bool { return holdersOf(t, pipe, "[0-9]*") == 0 })
		})
	}
}

// TestScriptGetsSIGTERMWhenItsParentDies: a script survives the end of threads, and gets SIGTERM when
// the runner, or the daemon, ends without doing anything about it.
func TestScriptGetsSIGTERMWhenItsParentDies(t *testing.T) {
	r := NewExecutor()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); r.Serve(ctx) }()
	dir := t.TempDir()
	p := r.Start(sh(t, "trap 'touch "+dir+"/termed; exit 7' TERM\necho $$ > "+dir+"/pid\nwhile :; do sleep 0.02; done"))
	pid := testutil.PIDIn(t, filepath.Join(dir, "pid"))

	// End many threads.
	for range 20 {
		done := make(chan struct{})
		go func() { defer close(done); runtime.LockOSThread(); _ = unix.Gettid() }()
		<-done
	}
	if testutil.ProcessGone(pid) {
		t.Fatal("the script ended with some thread")
	}
	cancel()
	testutil.Receive(t, ended, "the runner to end")
	if out := testutil.Receive(t, p.Done(), "the script to end"); out.Text != "failed (exited with status 7)" {
		t.Errorf("outcome %+v", out)
	}
	if _, err := os.Stat(dir + "/termed"); err != nil {
		t.Error("no SIGTERM when the forking thread ended")
	}
	if out := testutil.Receive(t, r.Start(cmd("true")).Done(), "the outcome"); out.OK {
		t.Error("a run after the end succeeded")
	}
}

// TestScriptsEndWhenTheDaemonIsKilled: the whole daemon is killed; its scripts get SIGTERM.
func TestScriptsEndWhenTheDaemonIsKilled(t *testing.T) {
	if file := os.Getenv("RAFTVIP_TEST_DAEMON"); file != "" {
		r := NewExecutor()
		go r.Serve(context.Background())
		<-r.Start(cmd(file)).Done()
		return
	}
	dir := t.TempDir()
	script := testutil.WriteFile(t, filepath.Join(dir, "chk.sh"), "#!/bin/sh\necho $$ > "+dir+"/pid\nexec sleep 1000\n", 0o755)
	daemon := exec.Command(os.Args[0], "-test.run=^TestScriptsEndWhenTheDaemonIsKilled$")
	daemon.Env = append(os.Environ(), "RAFTVIP_TEST_DAEMON="+script)
	testutil.Must(t, daemon.Start())
	pid := testutil.PIDIn(t, filepath.Join(dir, "pid"))
	testutil.Must(t, daemon.Process.Kill())
	_ = daemon.Wait() // killed
	testutil.Eventually(t, "the script to end", func() bool { return testutil.ProcessGone(pid) })
}
