package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file shows keepalived its files without their hooks. Copies are mounted over the files, which do not change.

const (
	// guardUnit gives keepalived its hooks if this command dies.
	guardUnit = "raftvip-undo.service"
	// statesFIFO is where the copy makes keepalived report its states.
	statesFIFO = keepalived.ReturnDir + "/states"
)

// hookLines returns the lines that make keepalived run a command other than a check, write to a FIFO, or overwrite a
// tracked file. A reload applies none of them at once.
func hookLines(c *config.Config) (lines []config.Pos) {
	hooks := []*config.Hook{c.Startup.Hook, c.Shutdown.Hook}
	for _, in := range c.Instances {
		for _, h := range c.HooksOf(in) {
			hooks = append(hooks, h.All()...)
		}
	}
	for _, f := range c.FIFOs {
		hooks = append(hooks, f.Script)
		if f.Path != statesFIFO {
			lines = append(lines, f.Pos)
		}
	}
	for _, f := range c.TrackedFiles {
		if f.Overwrite {
			lines = append(lines, f.InitPos)
		}
	}
	for _, h := range hooks {
		if h != nil {
			lines = append(lines, h.Pos)
		}
	}
	return lines
}

// theirs loads keepalived's file as it is now.
func (m *Migration) theirs() (*config.Config, error) {
	c, diags := config.Load(m.old.File, config.Options{})
	if c == nil {
		return nil, &configfile.ConfigError{Diagnostics: diags}
	}
	return c, nil
}

// hooklessCopies returns the text of each of keepalived's files that must change, by its path.
func (m *Migration) hooklessCopies() (map[string][]byte, error) {
	c, err := m.theirs()
	if err != nil {
		return nil, err
	}
	blank := map[string][]int{m.old.File: nil}
	for _, at := range hookLines(c) {
		blank[at.File] = append(blank[at.File], at.Line)
	}
	copies := make(map[string][]byte)
	for path, numbers := range blank {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		lines := strings.Split(string(text), "\n")
		for i := range lines {
			if slices.Contains(numbers, i+1) {
				lines[i] = ""
			}
		}
		copies[path] = []byte(strings.Join(lines, "\n"))
	}
	copies[m.old.File] = append(copies[m.old.File], "\nglobal_defs {\nvrrp_notify_fifo "+statesFIFO+"\n}\n"...)
	return copies, nil
}

// guardLingers is ample time for a keepalived that is still starting to delete the addresses. The daemon's local routes
// cover that deletion only while the unit's directory exists.
const guardLingers = 10 * time.Second

// guardText returns a unit that waits until a process has ended, or for some time. It then unmounts the files, and
// reloads a service. A stop of that unit does neither.
func guardText(pid int, limit time.Duration, unit string, files []string) string {
	script := fmt.Sprintf(`timeout %.0f sh -c 'while test -e /proc/%d; do sleep 0.1; done'; umount --lazy "$@"; systemctl try-reload-or-restart "$0" && sleep %.0f`,
		limit.Seconds(), pid, guardLingers.Seconds())
	return fmt.Sprintf("[Unit]\nDescription=raftvip: give keepalived its hooks if migrate --undo dies\n[Service]\nType=exec\nRuntimeDirectory=%s\nExecStart=%s\n",
		filepath.Base(keepalived.ReturnDir), commandLine(slices.Concat([]string{"/bin/sh", "-c", script, unit}, files)))
}

// cover mounts the copies under the guard. uncover gives keepalived its own files again; call it after an error too.
func (m *Migration) cover(ctx context.Context, copies map[string][]byte) (uncover func() error, err error) {
	files := slices.Sorted(maps.Keys(copies))
	var covered []string
	uncover = func() (err error) {
		for _, file := range covered {
			err = errors.Join(err, m.Host.Uncover(file))
		}
		if err == nil {
			err = m.systemctl(ctx, "try-reload-or-restart", m.old.Unit)
		}
		if err != nil {
			return err // the guard tries again when this command has ended
		}
		return errors.Join(m.systemctl(ctx, "stop", guardUnit), os.Remove(m.guardPath()))
	}
	if err := write(m.guardPath(), []byte(guardText(os.Getpid(), 4*m.patience(), m.old.Unit, files))); err != nil {
		return func() error { return nil }, err
	}
	for _, args := range [][]string{{"daemon-reload"}, {"restart", guardUnit}} {
		if err := m.systemctl(ctx, args...); err != nil {
			return uncover, err
		}
	}
	for _, file := range files {
		if err := m.Host.Cover(file, copies[file]); err != nil {
			return uncover, err
		}
		covered = append(covered, file)
	}
	c, err := m.theirs()
	if err != nil {
		return uncover, err
	}
	if left := hookLines(c); len(left) > 0 {
		return uncover, fmt.Errorf("%s: the line repeats a hook, and cannot be hidden from keepalived", left[0])
	}
	return uncover, nil
}

// fifoWithin is ample time for a started keepalived to create its FIFO. It does so before any start-up delay.
const fifoWithin = 5 * time.Second

// awaitFIFO fails unless keepalived creates the FIFO. keepalived only logs a refusal, and goes on without reporting its states.
func (m *Migration) awaitFIFO(ctx context.Context) error {
	for began := time.Now(); !exists(m.Host.Path(statesFIFO)); {
		switch late := time.Since(began) > fifoWithin; {
		case late && !m.oldSpeaksVRRP():
			return fmt.Errorf(`%s has ended after its start; "journalctl -u %[1]s" shows why`, m.old.Unit)
		case late:
			err := fmt.Errorf("keepalived has not created the FIFO %s, on which it must report its states; SELinux forbids that on RHEL, and a sandbox of %s can too", statesFIFO, m.old.Unit)
			return api.WithHint(err, "to go back by moving the addresses, stop the writers, if there are any, and add --allow-move")
		}
		if err := wait.Sleep(ctx, poll); err != nil {
			return errInterrupted
		}
	}
	return nil
}

// stateLine matches the lines of a FIFO that report a new state.
var stateLine = regexp.MustCompile(`(?m)^INSTANCE "(.*)" (MASTER|BACKUP|FAULT) `)

// readStates enters the lines that wait in a FIFO into states, by instance. keepalived holds the FIFO open, so it keeps them.
func readStates(path string, states map[string]string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.SetReadDeadline(time.Now().Add(poll)); err != nil && !errors.Is(err, os.ErrNoDeadline) {
		return err
	}
	text, err := io.ReadAll(f)
	for _, line := range stateLine.FindAllStringSubmatch(string(text), -1) {
		states[line[1]] = line[2]
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}
