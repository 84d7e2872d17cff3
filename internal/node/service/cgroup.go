package service

import (
	"bytes"
	"io/fs"
	"iter"
	"path/filepath"
	"strings"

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

// Stopped implements Manager.
func (Systemd) Stopped(cgroups []Cgroup) iter.Seq[bool] {
	return func(yield func(bool) bool) {
		for _, c := range cgroups {
			frozen := strings.Contains(head(c.Dir+"/cgroup.events"), "frozen 1")
			for pid := range strings.FieldsSeq(head(c.Dir + "/cgroup.procs")) {
				if !yield(frozen || stoppedBySignal(head("/proc/"+pid+"/stat"))) {
					return
				}
			}
		}
	}
}

// stoppedBySignal reads the state in /proc/PID/stat, which follows the program's name in parentheses.
func stoppedBySignal(stat string) bool {
	state := stat[strings.LastIndexByte(stat, ')')+1:]
	return strings.HasPrefix(state, " T") || strings.HasPrefix(state, " t")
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
	for range t.Manager.Stopped(s.answer.Cgroups) {
		return false
	}
	return true
}
