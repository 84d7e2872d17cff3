package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A runner runs commands with a log each, and shows their progress.
type runner struct {
	// dir is the root of the repository, and logs is below it.
	dir, logs string
	out       io.Writer
	// env is added to the environment, and unset is removed from it.
	env, unset []string

	mu      sync.Mutex
	running map[string]time.Time // by part
}

// An attempt is one run of a part.
type attempt struct {
	Passed bool          `json:"passed"`
	Took   time.Duration `json:"took"`
}

func (r *runner) say(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, time.Now().Format(time.TimeOnly)+" "+format+"\n", args...)
}

func (r *runner) logOf(name string) string {
	return filepath.Join(r.logs, strings.ReplaceAll(name, "/", "-")+".log")
}

// run returns an error only if the command could not be tried to its end. A repetition adds to the log.
func (r *runner) run(ctx context.Context, name, line string, lowPriority bool) (attempt, error) {
	path := filepath.Join(r.dir, r.logOf(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return attempt{}, err
	}
	log, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return attempt{}, err
	}
	defer log.Close()
	argv := []string{"bash", "-c", line}
	if lowPriority {
		argv = append([]string{"nice", "-n", "19"}, argv...)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.Env = r.dir, log, log, r.environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // the tests then remove their namespaces

	r.say("%s: %s >%s", name, line, r.logOf(name))
	began := time.Now()
	r.track(func() { r.running[name] = began })
	err = cmd.Run()
	r.track(func() { delete(r.running, name) })
	a := attempt{err == nil, time.Since(began).Round(time.Second)}
	if _, exited := errors.AsType[*exec.ExitError](err); ctx.Err() != nil || err != nil && !exited {
		return a, fmt.Errorf("run %s: %w", name, errors.Join(ctx.Err(), err))
	}
	if a.Passed {
		r.say("%s: passed in %v", name, a.Took)
		return a, nil
	}
	text, err := os.ReadFile(path)
	lines := slices.Collect(strings.Lines(string(text)))
	r.say("%s: FAILED after %v\n%s", name, a.Took, strings.Join(lines[max(len(lines)-20, 0):], ""))
	return a, err
}

// environment leaves out what "make nightly" has set for itself.
func (r *runner) environment() []string {
	return append(slices.DeleteFunc(os.Environ(), func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		return name == "MAKEFLAGS" || name == "ARGS" || slices.Contains(r.unset, name)
	}), r.env...)
}

func (r *runner) track(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running = make(map[string]time.Time)
	}
	change()
}

// showProgress names the running parts once a minute, until end is called.
func (r *runner) showProgress() (end func()) {
	ended, tick := make(chan struct{}), time.NewTicker(time.Minute)
	var showing sync.WaitGroup
	showing.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-tick.C:
			}
			var names []string
			r.track(func() {
				for _, name := range slices.Sorted(maps.Keys(r.running)) {
					names = append(names, fmt.Sprintf("%s for %v", name, time.Since(r.running[name]).Round(time.Second)))
				}
			})
			r.say("  running: %s", strings.Join(names, ", "))
		}
	})
	return func() { tick.Stop(); close(ended); showing.Wait() }
}
