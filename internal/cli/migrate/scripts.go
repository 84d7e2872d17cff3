package migrate

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// This file finds the hooks that keepalived is running. They end with it, so raftvip must run them again.

// A Script is a process that keepalived has started: a check, a hook or a FIFO's script.
type Script struct {
	PID  int
	Argv []string
}

// runs reports whether the process has a command line. An interpreter's name may precede it, and arguments may follow.
func (s Script) runs(argv []string) bool {
	return len(argv) > 0 && strings.Contains(strings.Join(s.Argv, " ")+" ", strings.Join(argv, " ")+" ")
}

// killGrace is how long keepalived waits between SIGTERM and SIGKILL for a check that has timed out.
const killGrace = 2 * time.Second

// awaitScripts gives the running scripts time to end, and returns those that outlast every check.
func (m *Migration) awaitScripts(ctx context.Context) (lasting []int, err error) {
	if len(stateHooks(m.file, nil))+len(stateHooks(m.file, m.file.Instances)) == 0 {
		return nil, nil
	}
	running := func() (pids []int, err error) {
		scripts, err := m.Host.Scripts(m.oldPIDs())
		for _, s := range scripts {
			if !readsFIFO(m.file, s) {
				pids = append(pids, s.PID)
			}
		}
		return pids, err
	}
	lasting, err = running()
	if err != nil || len(lasting) == 0 {
		return nil, err
	}
	longest := time.Second
	for _, s := range m.file.Scripts {
		longest = max(longest, s.Timeout, s.Interval)
	}
	end := time.Now().Add(min(longest+killGrace, m.patience()/2))
	err = m.await(ctx, "keepalived's running scripts have ended", func() error {
		now, err := running()
		if err != nil {
			return err
		}
		lasting = slices.DeleteFunc(lasting, func(pid int) bool { return !slices.Contains(now, pid) })
		if len(lasting) > 0 && time.Now().Before(end) {
			return fmt.Errorf("process %d runs", lasting[0])
		}
		return nil
	})
	return lasting, err
}

func readsFIFO(c *config.Config, s Script) bool {
	return slices.ContainsFunc(c.FIFOs, func(f *config.FIFO) bool {
		return f.Script != nil && (s.runs(f.Script.Argv) || s.runs([]string{f.Path}))
	})
}

// caughtSignals matches the mask of the signals for which a process has a handler.
var caughtSignals = regexp.MustCompile(`(?m)^SigCgt:\s*([0-9a-f]+)$`)

// cleaningReaders returns the FIFOs' scripts that run and have a handler for SIGTERM. They get that signal when their
// daemon ends, and may then stop what they have started. So the next script must be told the states.
func (m *Migration) cleaningReaders() (all []keepalived.RunningHook) {
	proc := m.Host.Path("/proc")
	for _, p := range systemctl.Processes(proc) {
		argv, _ := p.CmdLine() // a process can end at any time
		for _, f := range m.file.FIFOs {
			if f.Script == nil || len(argv) == 0 || argv[len(argv)-1] != f.Path {
				continue
			}
			if status, _ := os.ReadFile(fmt.Sprintf("%s/%d/status", proc, p.PID)); catches(status, syscall.SIGTERM) {
				all = append(all, keepalived.RunningHook{PID: p.PID, Lines: []config.Pos{f.Script.Pos}})
			}
		}
	}
	return all
}

// catches reads the text of /proc/PID/status. procfs omits the masks of signals.
func catches(status []byte, s syscall.Signal) bool {
	found := caughtSignals.FindSubmatch(status)
	if found == nil {
		return false
	}
	mask, err := strconv.ParseUint(string(found[1]), 16, 64)
	return err == nil && mask&(1<<(s-1)) != 0
}

// readerNotices says beforehand which scripts of FIFOs will run again.
func (m *Migration) readerNotices() (all []notice) {
	for _, r := range m.cleaningReaders() {
		all = append(all, notice{loss: fmt.Sprintf("%s: the FIFO's script handles SIGTERM, which it gets when keepalived ends; "+
			"raftvip starts it again, and gives it the present states", r.Lines[0])})
	}
	return slices.Compact(all)
}

// stateHooks returns the hooks for the present states of a keepalived that is the master of some instances.
func stateHooks(c *config.Config, masters []*config.Instance) (all []*config.Hook) {
	for _, in := range c.Instances {
		for _, h := range c.HooksOf(in) {
			if slices.Contains(masters, in) {
				all = append(all, h.Master, h.Any)
			} else {
				all = append(all, h.Backup, h.Fault, h.Any)
			}
		}
	}
	return slices.DeleteFunc(all, func(h *config.Hook) bool { return h == nil })
}

// runningHooks returns the scripts that are hooks. lasting are those that have outlasted every check.
// Such a script may have replaced its command line by exec, and can then be any hook of the present states.
func runningHooks(c *config.Config, masters []string, scripts []Script, lasting []int) (all []keepalived.RunningHook) {
	hooks := stateHooks(c, slices.DeleteFunc(slices.Clone(c.Instances), func(in *config.Instance) bool { return !slices.Contains(masters, in.Name) }))
	for _, s := range scripts {
		isCheck := slices.ContainsFunc(c.Scripts, func(check *config.Script) bool { return s.runs(check.Argv) })
		its := slices.DeleteFunc(slices.Clone(hooks), func(h *config.Hook) bool { return !s.runs(h.Argv) })
		if len(its) == 0 && !isCheck && slices.Contains(lasting, s.PID) {
			its = hooks
		}
		running := keepalived.RunningHook{PID: s.PID}
		for _, h := range its {
			running.Lines = append(running.Lines, h.Pos)
		}
		if len(its) > 0 {
			all = append(all, running)
		}
	}
	return all
}
