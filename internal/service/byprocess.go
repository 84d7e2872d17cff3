package service

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// commLength is how much of a program's name the kernel keeps.
const commLength = 15

// UnitsOfProcesses returns the systemd service of each process with a name, by its ID. proc is /proc.
// It skips what it cannot read, because processes end at any time.
func UnitsOfProcesses(proc fs.FS, name string) map[int]string {
	units := make(map[int]string)
	entries, _ := fs.ReadDir(proc, ".")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		comm, _ := fs.ReadFile(proc, e.Name()+"/comm")
		if string(comm) != name[:min(len(name), commLength)]+"\n" {
			continue
		}
		cgroups, _ := fs.ReadFile(proc, e.Name()+"/cgroup")
		for line := range strings.SplitSeq(string(cgroups), "\n") {
			if unit, isService := strings.CutSuffix(path.Base(line), ".service"); isService && unitName.MatchString(unit) {
				units[pid] = unit
			}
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
