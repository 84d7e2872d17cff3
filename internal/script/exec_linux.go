package script

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/sched"
	"github.com/raftvip/raftvip/internal/sys/syserr"
)

// errStopped is the error for runs that did not start because the executor had stopped.
var errStopped = errors.New("shutting down")

// An Executor runs commands as processes.
//
// All are forked by one operating system thread that lives as long as the
// runner: the parent-death signal is sent when the thread that forked ends, not
// the process (prctl(2), PR_SET_PDEATHSIG), and the Go runtime is free to end
// any thread that is not locked to a goroutine.
type Executor struct {
	forks   chan fork
	stopped chan struct{} // closed when the forking thread is gone
	// service is the socket of the script service, or "" to fork scripts here.
	service string
}

type fork struct {
	cmd    *exec.Cmd
	umask  Umask
	result chan error
}

// NewExecutor returns an Executor. It runs commands only while Serve runs.
func NewExecutor() *Executor {
	return &Executor{forks: make(chan fork), stopped: make(chan struct{}), service: os.Getenv(EnvScriptSocket)}
}

// Serve forks on behalf of Start until ctx ends. Commands that still run then get
// SIGTERM from the kernel, unless they have Outlives.
func (r *Executor) Serve(ctx context.Context) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// The main thread, which the runtime never ends. Another goroutine cannot
		// get it while it is locked.
		ended := make(chan struct{})
		go func() { defer close(ended); r.Serve(ctx) }()
		<-ended
		runtime.UnlockOSThread()
		return
	}
	// Never unlocked, so that the thread ends with this goroutine. Scripts are not to inherit
	// the daemon's high priority; if the thread cannot drop it, they do.
	_ = sched.Ordinary()
	defer close(r.stopped)
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-r.forks:
			f.result <- f.start()
		}
	}
}

// start runs on the forking thread.
func (f fork) start() error {
	if f.umask.Set {
		// The thread gets a mask of its own. Where a filter forbids that, the process has the script's mask during the fork.
		_ = unix.Unshare(unix.CLONE_FS)
		defer unix.Umask(unix.Umask(int(f.umask.Bits)))
	}
	return startClean(f.cmd)
}

// Start starts a command and does not block. A failure to start is an outcome like any other.
func (r *Executor) Start(c Command) Process { return r.start(c) }

func (r *Executor) start(c Command) *execProcess {
	p := &execProcess{end: make(chan Outcome, 1), left: make(chan struct{})}
	go func() {
		out := r.perform(c, p)
		if !out.OK || c.keepOutput {
			out.Output = p.Output()
		}
		p.end <- out
	}()
	return p
}

// perform carries out one run. Any step can block for a long time when a file system or a directory
// service hangs.
func (r *Executor) perform(c Command, p *execProcess) Outcome {
	begun := sync.OnceFunc(c.Streams.close)
	defer begun()
	argv := c.Argv
	if len(argv) == 0 || argv[0] == "" {
		return notRun(errors.New("empty command"))
	}
	if argv[0][0] == '<' {
		return openFile(strings.TrimSpace(strings.Join(argv, " ")[1:]))
	}
	cmd, err := prepare(c)
	if err != nil {
		return notRun(err)
	}
	read, written, err := os.Pipe()
	if err != nil {
		return notRun(fmt.Errorf("make a pipe: %w", err))
	}
	defer read.Close()
	cmd.Stdout, cmd.Stderr = written, written
	var output io.Writer = &p.tail
	if s := c.Streams; s != nil {
		cmd.Stdin, cmd.Stdout = s.In, s.Out
		output = io.MultiWriter(output, s.Err)
	}
	spawn := r.spawn
	if r.service != "" && !c.Own {
		spawn = r.spawnRemote
	}
	wait, err := spawn(cmd, c.Policy.Umask, p)
	written.Close()
	begun()
	if err != nil {
		return notRun(err)
	}
	followed := follow(read, output)
	if c.Outlives {
		wait = unless(p.left, wait)
	}
	st, err := wait()
	if held := followed(); held {
		if err := leave(discarder(read), spawn); err != nil {
			fmt.Fprintf(&p.tail, "\nnothing reads the output of the programs that it has left running: %v", err)
		}
	}
	switch {
	case err != nil:
		return notRun(err)
	case st.Signaled():
		return Signalled(st.Signal())
	case st.ExitStatus() != 0:
		return Exited(st.ExitStatus())
	}
	return Succeeded()
}

// leave runs a command that ends at once, and leaves a process behind.
func leave(cmd *exec.Cmd, spawn func(*exec.Cmd, Umask, *execProcess) (waitFunc, error)) error {
	wait, err := spawn(cmd, Umask{}, new(execProcess))
	if err == nil {
		_, err = wait()
	}
	return err
}

// A waitFunc waits for the end of a command.
type waitFunc func() (syscall.WaitStatus, error)

// spawn starts a command as a child of this process, and has p signal it.
func (r *Executor) spawn(cmd *exec.Cmd, umask Umask, p *execProcess) (waitFunc, error) {
	f := fork{cmd: cmd, umask: umask, result: make(chan error, 1)}
	select {
	case <-r.stopped:
		return nil, errStopped
	case r.forks <- f:
	}
	if err := <-f.result; err != nil {
		return nil, startError(cmd.Path, err)
	}
	// Kill fails only if the process group is already gone.
	p.started(func(sig syscall.Signal) { _ = unix.Kill(-cmd.Process.Pid, sig) })
	p.pid.Store(int64(cmd.Process.Pid))
	return func() (syscall.WaitStatus, error) {
		p.reap(cmd)
		return cmd.ProcessState.Sys().(syscall.WaitStatus), nil
	}, nil
}

// openFile is the command "</path": success is that the file can be opened.
func openFile(path string) Outcome {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if syserr.ResourceExhausted(err) {
		return Outcome{Starved: true, Text: fmt.Sprintf("cannot be opened now: %s: %v", path, reason(err))}
	}
	if err != nil {
		return Outcome{Text: fmt.Sprintf("failed (cannot open %s: %v)", path, reason(err))}
	}
	f.Close()
	return Succeeded()
}

// prepare resolves the program, the user and the environment of a command.
func prepare(c Command) (*exec.Cmd, error) {
	path, err := LookupCommand(c.Argv[0])
	if err != nil {
		return nil, err
	}
	id := daemonIdentity()
	if !c.Own {
		if id, err = c.Policy.Identity(c.User, c.Group); err != nil {
			return nil, err
		}
	}
	if c.Policy.Secure {
		if err := checkSecurity(path, c.Argv[1:], id.UID); err != nil {
			return nil, err
		}
	}
	var as *syscall.Credential
	if !id.Own {
		if os.Geteuid() != 0 {
			return nil, fmt.Errorf("as user %s: raftvip does not run as root", id.User)
		}
		as = &syscall.Credential{Uid: uint32(id.UID), Gid: uint32(id.GID)}
		for _, g := range id.Groups {
			as.Groups = append(as.Groups, uint32(g))
		}
	}
	cmd := scriptCmd(path, c.Argv, append(environment(), c.Env...), as)
	setOutlives(cmd, c.Outlives)
	return cmd, nil
}

// scriptCmd is a script that runs as a user, or as this process does if that is nil.
func scriptCmd(path string, args, env []string, as *syscall.Credential) *exec.Cmd {
	// A new session has its own process group and no terminal. With the daemon's terminal, a script
	// could read what the operator types.
	attr := &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM, Credential: as}
	return &exec.Cmd{Path: path, Args: args, Env: env, Dir: "/", SysProcAttr: attr}
}

// startError says why a program could not be executed.
func startError(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) && executable(path) == nil {
		return noInterpreterError(path)
	}
	return fmt.Errorf("%s: %w", path, reason(err))
}

// A noInterpreterError is the path of a script whose first line names a missing program.
type noInterpreterError string

func (e noInterpreterError) Error() string { return string(e) + ": its interpreter does not exist" }

// Unwrap returns the kernel's errno, which the script service passes on.
func (noInterpreterError) Unwrap() error { return syscall.ENOENT }

// An execProcess is one run by an Executor.
type execProcess struct {
	end  chan Outcome
	tail tail
	// left is closed when nobody waits for the run any longer. pid is 0 until it is known.
	left chan struct{}
	pid  atomic.Int64

	mu   sync.Mutex
	kill func(syscall.Signal) // signals the process group; nil before the start and once it is reaped
	sent syscall.Signal       // last signal asked for
}

func (p *execProcess) Done() <-chan Outcome { return p.end }

func (p *execProcess) Output() string { return p.tail.text() }

func (p *execProcess) Signal(sig syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = sig
	if p.kill != nil {
		p.kill(sig)
	}
}

func (p *execProcess) signalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent != 0
}

func (p *execProcess) started(kill func(syscall.Signal)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kill = kill
	if p.sent != 0 { // a signal was requested during the start
		kill(p.sent)
	}
}

// reap waits for the command. If it was signalled, the rest of its process group
// is killed before its process ID, which is also that of the group, can be used
// again.
func (p *execProcess) reap(cmd *exec.Cmd) {
	for {
		err := unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	p.mu.Lock()
	if p.sent != 0 {
		p.kill(unix.SIGKILL)
	}
	p.kill = nil
	p.mu.Unlock()
	// The error repeats what ProcessState says; the streams are files, so that
	// there is nothing else to wait for.
	_ = cmd.Wait()
}

// Scripts must not inherit what the service manager gives the daemon. A script that notifies
// systemd would speak for the daemon, and a script protected from the OOM killer may be the process
// that exhausts the memory.

// environment returns the daemon's environment without the variables that affect program loading or
// shell word splitting, as keepalived does. It also removes the variables that the service manager
// sets for the daemon (systemd.exec(5)).
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		for _, prefix := range []string{"LISTEN_", "WATCHDOG_", "MEMORY_PRESSURE_"} {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
		return slices.Contains([]string{
			"IFS", "LD_PRELOAD", "LD_LIBRARY_PATH",
			"NOTIFY_SOCKET", "INVOCATION_ID", "JOURNAL_STREAM", "SYSTEMD_EXEC_PID", "MAINPID", "MANAGERPID", EnvScriptSocket,
			"RUNTIME_DIRECTORY", "STATE_DIRECTORY", "CACHE_DIRECTORY", "LOGS_DIRECTORY", "CONFIGURATION_DIRECTORY", "CREDENTIALS_DIRECTORY",
		}, name)
	})
}

// startClean starts a command that inherits only its standard streams and has the default OOM score
// adjustment.
func startClean(cmd *exec.Cmd) error {
	closeInherited()
	if err := cmd.Start(); err != nil {
		return err
	}
	if oomProtected() {
		// The process is the daemon's child, so this fails only if it has already exited.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return nil
}

// oomProtected reports whether the daemon is protected from the OOM killer (OOMScoreAdjust=).
var oomProtected = sync.OnceValue(func() bool {
	b, err := os.ReadFile("/proc/self/oom_score_adj")
	return err == nil && strings.HasPrefix(string(b), "-")
})

// closeInherited sets close-on-exec on the descriptors that the daemon inherited, for example from
// a shell or socket activation. Descriptors that the daemon opens have it already.
var closeInherited = sync.OnceFunc(func() {
	if unix.CloseRange(3, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return
	}
	open, _ := filepath.Glob("/proc/self/fd/*") // Linux before 5.11
	for _, fd := range open {
		if n, err := strconv.Atoi(filepath.Base(fd)); err == nil && n > 2 {
			unix.CloseOnExec(n)
		}
	}
})
