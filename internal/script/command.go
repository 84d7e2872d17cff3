package script

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/sys/syserr"
)

// A Policy has the global settings that apply to all scripts.
type Policy struct {
	// User and Group are those of script_user.
	User, Group string
	// Secure is enable_script_security.
	Secure bool
	Umask  Umask
}

// A Umask is the file mode creation mask of a script. Unless it is Set, a script inherits that of its parent.
type Umask struct {
	Bits fs.FileMode
	Set  bool
}

// A Command says what to run, and as which user.
type Command struct {
	Argv []string
	// User and Group override those of the policy.
	User, Group string
	Policy      Policy
	// Own marks a program of raftvip itself. It runs as the daemon's user.
	Own bool
	// Env has KEY=VALUE pairs, which are added to the environment.
	Env []string
	// Timeout is the time after which Run stops the command; 0 means no limit.
	Timeout time.Duration
	// Outlives lets the command go on when the daemon or the script service ends. See ErrLeave.
	Outlives bool
	// Streams connect the caller to the command. With nil the command reads from /dev/null.
	Streams *Streams

	// keepOutput also keeps the output of a command that succeeds.
	keepOutput bool
}

// Streams are the standard streams of a command.
type Streams struct {
	// In and Out are the command's ends of two pipes. This package closes them once the command
	// has started or has failed to start.
	In, Out *os.File
	// Err receives the command's standard error. It must not block.
	Err io.Writer
}

func (s *Streams) close() {
	if s != nil {
		s.In.Close()
		s.Out.Close()
	}
}

// A Process is one run of a command.
type Process interface {
	// Done delivers the outcome once, when the command has ended.
	Done() <-chan Outcome
	// Signal signals the command's process group. No process of the group outlives a run that was
	// signalled.
	Signal(syscall.Signal)
	// Output returns the end of what the command has written so far.
	Output() string
}

// An Outcome is the result of one run.
type Outcome struct {
	OK bool
	// Status is the exit status, or 0 if the command did not exit.
	Status int
	// Text continues the sentence "script NAME ...", in keepalived's words.
	Text   string
	Output string
	// Starved means that the machine lacked the resources to run the command. That says nothing
	// about the service that the command checks.
	Starved bool
}

// Succeeded is the outcome of a command that exited with status 0.
func Succeeded() Outcome { return Outcome{OK: true, Text: "succeeded"} }

// Exited is the outcome of a command that exited with another status.
func Exited(status int) Outcome {
	return Outcome{Status: status, Text: fmt.Sprintf("failed (exited with status %d)", status)}
}

// Signalled is the outcome of a command that a signal ended.
func Signalled(sig syscall.Signal) Outcome {
	return Outcome{Text: fmt.Sprintf("failed due to signal %d (%v)", int(sig), sig)}
}

// TimedOut is the outcome of a command that ran for too long.
func TimedOut(after time.Duration) Outcome {
	return Outcome{Text: fmt.Sprintf("timed out after %s", display.Duration(after))}
}

func notRun(err error) Outcome {
	if syserr.ProcessesExhausted(err) || errors.Is(err, errServiceEnded) {
		return Outcome{Starved: true, Text: fmt.Sprintf("cannot be run now: %v", err)}
	}
	return Outcome{Text: fmt.Sprintf("failed (cannot run: %v)", err)}
}

const (
	// KillGrace is the time between SIGTERM and SIGKILL, as in keepalived.
	KillGrace = 2 * time.Second
	// KillTimeout is how long a caller waits for a process after SIGKILL.
	KillTimeout = time.Second
)

// A Result says how a command ended.
type Result struct {
	// Exited means that the command exited with Status. Otherwise it did not start, or was killed.
	Exited bool
	Status int
	Text   string // such as "succeeded" or "timed out after 10s"
	Output string // the end of what the command wrote
	// Left is set if the command still runs.
	Left *Leftover
}

// Run runs a command and waits for it. After the command's timeout, or when ctx ends, its process
// group gets SIGTERM and then SIGKILL. A process that survives SIGKILL is left behind.
func (r *Executor) Run(ctx context.Context, c Command) Result {
	c.keepOutput = true
	p := r.start(c)
	result := await(ctx, p, c.Timeout)
	if result.Text == leftRunning {
		result.Left = p.leave()
	}
	return result
}

func await(ctx context.Context, p Process, timeout time.Duration) Result {
	var limit <-chan time.Time
	if timeout > 0 {
		limit = time.After(timeout)
	}
	text := ""
	select {
	case out := <-p.Done():
		return Result{Exited: out.OK || out.Status != 0, Status: out.Status, Text: out.Text, Output: out.Output}
	case <-limit:
		text = TimedOut(timeout).Text
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), ErrLeave) {
			return Result{Text: leftRunning, Output: p.Output()}
		}
		text = "was ended: " + context.Cause(ctx).Error()
	}
	p.Signal(syscall.SIGTERM)
	for _, grace := range []time.Duration{KillGrace, KillTimeout} {
		select {
		case out := <-p.Done():
			return Result{Text: text, Output: out.Output}
		case <-time.After(grace):
			p.Signal(syscall.SIGKILL)
		}
	}
	return Result{Text: text + ", and cannot be killed", Output: p.Output()}
}

// defaultPath is where bare command names are looked up if PATH is not set.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// LookupCommand returns the absolute path of the first word of a command: a bare
// name is looked up in PATH. It is an error if no executable file is there.
func LookupCommand(argv0 string) (string, error) {
	if argv0 == "" {
		return "", errors.New("empty command")
	}
	if strings.Contains(argv0, "/") {
		path, err := filepath.Abs(argv0)
		if err != nil {
			return "", err
		}
		return path, executable(path)
	}
	dirs, set := os.LookupEnv("PATH")
	if !set {
		dirs = defaultPath
	}
	var denied error
	for _, dir := range filepath.SplitList(dirs) {
		if !filepath.IsAbs(dir) {
			continue // a relative entry would depend on the working directory
		}
		path := filepath.Join(dir, argv0)
		err := executable(path)
		if err == nil {
			return path, nil
		}
		if denied == nil && !errors.Is(err, fs.ErrNotExist) {
			denied = err
		}
	}
	if denied != nil {
		return "", denied
	}
	return "", fmt.Errorf("%s: not found in PATH (%s)", argv0, dirs)
}

// executable returns an error if path is not a file that somebody may execute.
func executable(path string) error {
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", path, reason(err))
	case st.IsDir():
		return fmt.Errorf("%s: is a directory", path)
	case st.Mode()&0o111 == 0:
		return fmt.Errorf("%s: is not executable", path)
	}
	return nil
}

// libexec is where packages install programs that users do not start.
const libexec = "/usr/libexec/raftvip"

// LookupBundled finds a bundled driver. It searches next to this program first, so that both come
// from one release, then in PATH, then in libexec.
func LookupBundled(name string) (string, error) {
	own, err := os.Executable()
	beside := filepath.Dir(own)
	if err == nil {
		if path, err := LookupCommand(filepath.Join(beside, name)); err == nil {
			return path, nil
		}
	}
	for _, at := range []string{name, filepath.Join(libexec, name)} {
		if path, err := LookupCommand(at); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed: it is neither in %s, nor in PATH, nor in %s", name, beside, libexec)
}
