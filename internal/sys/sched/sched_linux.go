package sched

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Apply applies the settings to the whole process. It continues after an error, such as a missing
// capability, and returns all errors. The daemon can run without these settings.
func Apply(s Settings) error {
	var errs []error
	if s.LockMemory {
		if err := lockMemory(); err != nil {
			errs = append(errs, fmt.Errorf("lock memory: %w", err))
		}
	}
	return errors.Join(append(errs, s.applyPriority())...)
}

// applyPriority uses the nice value if a real-time priority is not wanted or is refused. With
// CONFIG_RT_GROUP_SCHED, the kernel refuses it even to root in a control group without real-time budget.
func (s Settings) applyPriority() (err error) {
	if s.RealTime != 0 {
		attr := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: uint32(s.RealTime)}
		err = eachThread(func(tid int) error { return unix.SchedSetAttr(tid, attr, 0) })
		if err == nil {
			return nil
		}
		err = fmt.Errorf("set real-time priority: %w", err)
	}
	if s.Nice == 0 {
		return err
	}
	if niceErr := eachThread(func(tid int) error { return unix.Setpriority(unix.PRIO_PROCESS, tid, s.Nice) }); niceErr != nil {
		return errors.Join(err, fmt.Errorf("set nice value: %w", niceErr))
	}
	if err != nil {
		return fmt.Errorf("%w; %s=%d applies instead", err, EnvNice, s.Nice)
	}
	return nil
}

// Current returns the priority of the process, which is that of its most urgent thread. It leaves LockMemory false.
func Current() (Settings, error) {
	s := Settings{Nice: math.MaxInt}
	err := eachThread(func(tid int) error {
		attr, err := unix.SchedGetAttr(tid, 0)
		if err == nil {
			s.RealTime, s.Nice = max(s.RealTime, int(attr.Priority)), min(s.Nice, int(attr.Nice))
		}
		return err
	})
	return s, err
}

func lockMemory() error {
	// With a limit on locked memory, a later allocation would fail and crash the runtime.
	all := &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}
	if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, all); err != nil {
		return fmt.Errorf("remove the limit: %w", err)
	}
	// Without MCL_ONFAULT all of Go's reserved address space would be filled.
	return unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
}

// eachThread calls f for every thread of the process, because priority is per thread. A new thread
// inherits its creator's priority, so the work is done when a pass finds no new thread.
func eachThread(f func(tid int) error) error {
	seen := map[int]bool{}
	for again := true; again; {
		again = false
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, t := range tasks {
			tid, err := strconv.Atoi(t.Name())
			if err != nil || seen[tid] {
				continue
			}
			seen[tid], again = true, true
			if err := f(tid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}

// Ordinary resets the calling thread, and so its future children, to normal priority. The goroutine
// must be locked to its thread. A thread without raised priority is left alone.
func Ordinary() error { return ordinary(0) }

// AllOrdinary is Ordinary for every thread of the process.
func AllOrdinary() error { return eachThread(ordinary) }

func ordinary(tid int) error {
	now, err := unix.SchedGetAttr(tid, 0)
	if err != nil {
		return fmt.Errorf("read priority: %w", err)
	}
	if now.Policy != unix.SCHED_RR && now.Policy != unix.SCHED_FIFO && now.Nice >= 0 {
		return nil
	}
	a := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
	if err := unix.SchedSetAttr(tid, a, 0); err != nil {
		return fmt.Errorf("set ordinary priority: %w", err)
	}
	return nil
}
