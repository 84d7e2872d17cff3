package netlab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// UnitPids returns the processes of a service that runs, by their numbers outside the machine.
func (m *Machine) UnitPids(service string) (pids []int, _ error) {
	list, err := os.ReadFile(filepath.Join(m.cgroup, "system.slice", service+".service", "cgroup.procs"))
	if err != nil {
		return nil, err
	}
	for text := range strings.FieldsSeq(string(list)) {
		if pid, err := strconv.Atoi(text); err == nil && pid > 0 {
			pids = append(pids, pid)
		}
	}
	if len(pids) == 0 {
		return nil, fmt.Errorf("%s has no process on %s", service, m.Name)
	}
	return pids, nil
}

// KillUnit kills the processes of a service without systemd's help, and returns the boot time of the first signal.
func (m *Machine) KillUnit(service string) (at time.Duration, _ error) {
	pids, err := m.UnitPids(service)
	at = boottime.Now()
	for _, pid := range pids {
		if failed := syscall.Kill(pid, syscall.SIGKILL); !errors.Is(failed, syscall.ESRCH) {
			err = errors.Join(err, failed)
		}
	}
	return at, err
}

// WithoutSystemd calls f while the machine's process 1 is stopped.
func (m *Machine) WithoutSystemd(f func()) (err error) {
	if err := m.init.Stop(); err != nil {
		return err
	}
	defer func() { err = m.init.Cont() }()
	f()
	return nil
}
