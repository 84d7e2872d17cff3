package systemctl

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"
)

// RestartsThisService reports whether systemd stops the service of this process in order to start it again. That is
// so for restart and try-restart, until another job replaces theirs.
func RestartsThisService(ctx context.Context) bool {
	unit := thisService()
	if unit == "" {
		return false
	}
	list, err := Run(ctx, "list-jobs", "--no-legend", "--full", unit)
	return err == nil && slices.Contains(parseJobs(list), job{unit, "restart", "running"})
}

// StopsNext returns the services that systemd will stop or restart as soon as the service of this process has stopped.
func StopsNext(ctx context.Context) ([]string, error) {
	list, err := Run(ctx, "list-jobs", "--no-legend", "--full")
	if err != nil {
		return nil, err
	}
	after, err := Run(ctx, "show", "--value", "--property", "After", thisService())
	return stopsAmong(parseJobs(list), strings.Fields(after)), err
}

// thisService returns the unit of this process, or "".
func thisService() string {
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	// systemd sets the variable, so a program that a login shell has started asks nothing.
	if err != nil || os.Getenv("INVOCATION_ID") == "" || !Booted() {
		return ""
	}
	return serviceIn(string(cgroups))
}

// serviceIn returns the service in the content of /proc/PID/cgroup, or "".
func serviceIn(cgroups string) string {
	for line := range strings.Lines(cgroups) {
		if name := path.Base(strings.TrimSpace(line)); strings.HasSuffix(name, ".service") {
			return name
		}
	}
	return ""
}

type job struct{ unit, kind, state string }

// parseJobs reads lines of a job's ID, unit, type and state.
func parseJobs(list string) (jobs []job) {
	for line := range strings.Lines(list) {
		if f := strings.Fields(line); len(f) == 4 {
			jobs = append(jobs, job{f[1], f[2], f[3]})
		}
	}
	return jobs
}

func stopsAmong(jobs []job, units []string) (stopping []string) {
	for _, j := range jobs {
		if (j.kind == "stop" || j.kind == "restart") && slices.Contains(units, j.unit) {
			stopping = append(stopping, j.unit)
		}
	}
	return stopping
}
