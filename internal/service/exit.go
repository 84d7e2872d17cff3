package service

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// An Exit is what the kernel has reported about the processes of a service.
type Exit int

const (
	// ExitUnknown means that the kernel cannot tell, or that the wait was cancelled.
	ExitUnknown Exit = iota
	// ExitOfMain means that the main process has ended and others go on, as in a binary upgrade.
	ExitOfMain
	// ExitOfAll means that no process is left.
	ExitOfAll
)

// othersEndWithin is how long the other processes may outlive the main one in an ExitOfAll.
const othersEndWithin = 100 * time.Millisecond

// AwaitExit implements Manager. It needs Linux 5.10 and cgroup v2.
func (Systemd) AwaitExit(ctx context.Context, u Unit) Exit {
	events, err := os.Open(u.Cgroups[0].Dir + "/cgroup.events")
	if err != nil {
		return ExitUnknown
	}
	defer events.Close()
	fd, err := unix.PidfdOpen(u.MainPID, unix.PIDFD_NONBLOCK)
	if err != nil {
		return ExitUnknown
	}
	main := os.NewFile(uintptr(fd), "pidfd")
	defer main.Close()
	// The cgroup says nothing about a server that runs elsewhere, as some containers do.
	inside := slices.ContainsFunc(u.Cgroups, func(c Cgroup) bool { return c.has(u.MainPID) })
	if !inside || !await(ctx, main, hasEnded) {
		return ExitUnknown
	}
	ctx, cancel := context.WithTimeout(ctx, othersEndWithin)
	defer cancel()
	if await(ctx, events, isEmpty) {
		return ExitOfAll
	}
	return ExitOfMain
}

func (c Cgroup) has(pid int) bool {
	all, err := os.ReadFile(c.Dir + "/cgroup.procs")
	return err == nil && slices.Contains(strings.Fields(string(all)), strconv.Itoa(pid))
}

func hasEnded(pidfd uintptr) bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return err == nil && ready > 0
}

// isEmpty reads cgroup.events, which also covers the cgroups below. Only an empty cgroup can be removed.
func isEmpty(events uintptr) bool {
	var text [64]byte
	_, err := unix.Pread(int(events), text[:], 0)
	removed := errors.Is(err, unix.ENODEV)
	return removed || bytes.Contains(text[:], []byte("populated 0"))
}

// await tests a file now and at each of its events, and reports whether the test passed before ctx ended.
func await(ctx context.Context, f *os.File, test func(fd uintptr) bool) bool {
	defer context.AfterFunc(ctx, func() { f.Close() })()
	raw, err := f.SyscallConn()
	return err == nil && raw.Read(test) == nil
}

// watchExit replaces the watch of a service's processes by one for systemd's newest answer.
func (t *Tracker) watchExit(ctx context.Context, name string, a answer) {
	t.unwatchExit(name)
	if a.marker.IsZero() || !a.endsWithItsProcesses() {
		return
	}
	ctx, t.exitWatches[name] = context.WithCancel(ctx)
	t.loops.Go(func() {
		if exit := t.Manager.AwaitExit(ctx, a.Unit); exit != ExitUnknown && ctx.Err() == nil {
			t.update(name, func(s *tracked) { s.exit(exit, a.marker, time.Now()) })
		}
	})
}

func (t *Tracker) unwatchExit(name string) {
	if cancel := t.exitWatches[name]; cancel != nil {
		cancel()
		delete(t.exitWatches, name)
	}
}
