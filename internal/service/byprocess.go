package service

import (
	"strings"

	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// commLength is how much of a program's name the kernel keeps.
const commLength = 15

// UnitsOfProcesses returns the systemd service of each process with a name, by its ID. proc is /proc.
// It skips what it cannot read, because processes end at any time.
func UnitsOfProcesses(proc, name string) map[int]string {
	units := make(map[int]string)
	for _, p := range systemctl.Processes(proc) {
		if comm, err := p.Comm(); err != nil || comm != name[:min(len(name), commLength)] {
			continue
		}
		if unit := strings.TrimSuffix(systemctl.ServiceOf(p), ".service"); unitName.MatchString(unit) {
			units[p.PID] = unit
		}
	}
	return units
}

// A Finder finds the service that runs a program.
type Finder struct {
	// Show returns the main process of a service, and whether the service runs.
	Show func(service string) (mainPID int, runs bool)
	// Units is UnitsOfProcesses.
	Units func(process string) map[int]string
}

// ServiceOf returns the running service of that name, or else the only one whose main process has that name, or "".
// Another process of a service does not count, because cron or a supervisor may have started it.
func (f Finder) ServiceOf(process string) (found string) {
	if _, runs := f.Show(process); runs {
		return process
	}
	mains := make(map[string]int)
	for pid, unit := range f.Units(process) {
		if _, asked := mains[unit]; !asked {
			mains[unit], _ = f.Show(unit)
		}
		if mains[unit] != pid {
			continue
		}
		if found != "" {
			return ""
		}
		found = unit
	}
	return found
}
