package service

import (
	"bytes"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A Cgroup holds processes of a service. The kernel marks their sockets with its ID.
type Cgroup struct {
	ID  uint64
	Dir string
}

// cgroupRoots are where systemd mounts its hierarchy: unified, hybrid and legacy.
var cgroupRoots = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// cgroupsBelow returns the cgroup with a path in systemd's hierarchy, and those below it.
func cgroupsBelow(path string) (all []Cgroup) {
	for _, root := range cgroupRoots {
		if path == "" || len(all) > 0 {
			break
		}
		// A cgroup that cannot be read has just been removed.
		_ = filepath.WalkDir(root+path, func(dir string, entry fs.DirEntry, err error) error {
			var info unix.Stat_t
			if err == nil && entry.IsDir() && unix.Stat(dir, &info) == nil {
				all = append(all, Cgroup{info.Ino, dir})
			}
			return nil
		})
	}
	return all
}

// A Process is a process of a service.
type Process struct {
	PID, Parent int
	Name        string
	// Stopped is set if a signal, a debugger or the freezer has stopped it.
	Stopped bool
	// Ticks is the processor time that it has used, and Started is on the clock of package boottime.
	Ticks   uint
	Started time.Duration
}

// hasWorker reports whether p is the master of another process.
func (p Process) hasWorker(other Process) bool { return other.Parent == p.PID && other.Name == p.Name }

// Processes implements Manager.
func (Systemd) Processes(cgroups []Cgroup) iter.Seq[Process] {
	return func(yield func(Process) bool) {
		for _, c := range cgroups {
			frozen := strings.Contains(head(c.Dir+"/cgroup.events"), "frozen 1")
			for _, pid := range slices.Backward(strings.Fields(head(c.Dir + "/cgroup.procs"))) {
				p, exists := parseStat(head("/proc/" + pid + "/stat"))
				p.Stopped = p.Stopped || frozen
				if exists && !yield(p) {
					return
				}
			}
		}
	}
}

// parseStat reads /proc/PID/stat, which is empty if the process has ended. The numbers are those of proc_pid_stat(5).
func parseStat(stat string) (_ Process, exists bool) {
	const state, parent, userTime, systemTime, startTime, tick = 3, 4, 14, 15, 22, 10 * time.Millisecond
	end := max(strings.LastIndexByte(stat, ')'), 0)
	pid, name, _ := strings.Cut(stat[:end], " (")
	fields := append([]string{1: pid}, strings.Fields(stat[end:])...)
	if len(fields) <= startTime {
		return Process{}, false
	}
	number := func(field int) int {
		n, _ := strconv.Atoi(fields[field]) // the kernel has written it
		return n
	}
	return Process{
		PID: number(1), Parent: number(parent), Name: name, Stopped: fields[state] == "T" || fields[state] == "t",
		Ticks: uint(number(userTime) + number(systemTime)), Started: time.Duration(number(startTime)) * tick,
	}, true
}

// head returns the first lines of a kernel's file, or "" if its process or cgroup has ended. It needs a third of
// the system calls of os.ReadFile, and bounds the work for a service with thousands of processes.
func head(path string) string {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var buffer [1024]byte
	if _, err := unix.Read(fd, buffer[:]); err != nil {
		return ""
	}
	return string(buffer[:bytes.LastIndexByte(buffer[:], '\n')+1])
}

// Exited reports whether a service is down and has no process left. It tells a crash from a pending stop
// without the time that a question to systemd takes.
func (t *Tracker) Exited(name string) bool {
	t.mu.Lock()
	s := *t.getLocked(name)
	t.mu.Unlock()
	if s.runs() || len(s.answer.Cgroups) == 0 {
		return false
	}
	for range t.Manager.Processes(s.answer.Cgroups) {
		return false
	}
	return true
}

// StopPending reports whether a service has lost its marker and still has processes.
func (t *Tracker) StopPending(name string) bool {
	unmarked := func(s tracked) bool { return s.shown.Name == name && s.marker.IsZero() && len(s.answer.Cgroups) > 0 }
	return slices.ContainsFunc(t.copies(), unmarked) && !t.Exited(name)
}
