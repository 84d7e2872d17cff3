package netlab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A Cgroup is a limit that some processes share, with those that they fork later. It is a control
// group of version 1 or 2, whichever has the controller. Lift and the lab's Close undo it.
type Cgroup struct{ dir, parent string }

// A controller has a name in each version of control groups.
type controller struct{ v1, v2 string }

var (
	cpuController    = controller{"cpu", "cpu"}
	memoryController = controller{"memory", "memory"}
	ioController     = controller{"blkio", "io"}
)

// Throttle gives the processes the fraction of one CPU, 0.001 at the least: starvation, as on a
// host that has sold the processor twice.
func (l *Lab) Throttle(fraction float64, pids ...int) (*Cgroup, error) {
	// The kernel wants a quota of at least 1 ms and a period of at most 1 s.
	period := 100 * time.Millisecond
	if fraction < 0.01 {
		period = time.Second
	}
	quota := time.Duration(fraction * float64(period))
	if quota < time.Millisecond {
		return nil, fmt.Errorf("CPU fraction %v: at least 0.001", fraction)
	}
	p, q := fmt.Sprint(period.Microseconds()), fmt.Sprint(quota.Microseconds())
	return l.limit(cpuController, settings{"cpu.cfs_period_us": p, "cpu.cfs_quota_us": q}, settings{"cpu.max": q + " " + p}, pids)
}

// LimitMemory lets the processes have so many bytes more than they have. Beyond that the kernel
// reclaims, and then kills.
func (l *Lab) LimitMemory(bytes int, pids ...int) (*Cgroup, error) {
	most := strconv.Itoa(bytes)
	return l.limit(memoryController, settings{"memory.limit_in_bytes": most}, settings{"memory.max": most}, pids)
}

// LimitWrites lets the processes write so many times a second to the block device that a path is
// on, which is no partition.
func (l *Lab) LimitWrites(path string, perSecond int, pids ...int) (*Cgroup, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return nil, fmt.Errorf("find the device of %s: %w", path, err)
	}
	device, most := fmt.Sprintf("%d:%d ", unix.Major(st.Dev), unix.Minor(st.Dev)), strconv.Itoa(perSecond)
	return l.limit(ioController, settings{"blkio.throttle.write_iops_device": device + most}, settings{"io.max": device + "wiops=" + most}, pids)
}

// settings are the contents of a control group's files, by name.
type settings map[string]string

func (l *Lab) limit(c controller, v1, v2 settings, pids []int) (*Cgroup, error) {
	root, unified, err := c.find()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.cgroups++
	g := &Cgroup{dir: filepath.Join(root, fmt.Sprint(l.prefix, c.v2, l.cgroups)), parent: root}
	l.mu.Unlock()
	files := v1
	if unified {
		files = v2
		// A controller works in a group only if its parent passes it on.
		if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+"+c.v2), 0); err != nil {
			return nil, fmt.Errorf("enable the %s controller: %w", c.v2, err)
		}
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return nil, fmt.Errorf("make control group: %w", err)
	}
	l.onClose(func() { _ = g.Lift() })
	for name, value := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(g.dir, name), []byte(value), 0))
	}
	for _, pid := range pids {
		err = errors.Join(err, joinCgroup(g.dir, pid))
	}
	if err != nil {
		return nil, errors.Join(err, g.Lift())
	}
	return g, nil
}

// Lift moves the processes back and removes the group. It may be called again.
func (g *Cgroup) Lift() error { return removeCgroup(g.dir, g.parent) }

func joinCgroup(dir string, pid int) error {
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0); err != nil {
		return fmt.Errorf("move pid %d to control group: %w", pid, err)
	}
	return nil
}

func removeCgroup(dir, parent string) error {
	for range 100 {
		b, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		for _, f := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(f); err == nil {
				_ = joinCgroup(parent, pid) // it may be ending just now
			}
		}
		if os.Remove(dir) == nil {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("remove control group %s: still in use", filepath.Base(dir))
}

// find returns the mounted hierarchy that has the controller.
func (c controller) find() (root string, unified bool, err error) {
	b, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", false, fmt.Errorf("find %s controller: %w", c.v2, err)
	}
	for line := range strings.Lines(string(b)) {
		switch f := strings.Fields(line); {
		case len(f) < 4:
		case f[2] == "cgroup" && slices.Contains(strings.Split(f[3], ","), c.v1):
			return f[1], false, nil
		case f[2] == "cgroup2":
			has, _ := os.ReadFile(filepath.Join(f[1], "cgroup.controllers"))
			if slices.Contains(strings.Fields(string(has)), c.v2) {
				return f[1], true, nil
			}
		}
	}
	return "", false, fmt.Errorf("find %s controller: none is mounted", c.v2)
}

func sweepCgroups() error {
	var errs []error
	for _, c := range []controller{cpuController, memoryController, ioController} {
		root, _, err := c.find()
		if err != nil {
			continue // nothing could have been left there
		}
		dirs, _ := filepath.Glob(filepath.Join(root, namePrefix+"*"))
		for _, d := range dirs {
			if orphan(filepath.Base(d)) {
				errs = append(errs, removeCgroup(d, root))
			}
		}
	}
	return errors.Join(errs...)
}
