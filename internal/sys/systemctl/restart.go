package systemctl

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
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

// A Restart is what systemd does around the two processes of a service that it restarts.
type Restart struct {
	// Callers are the services in which a systemctl waits for this restart.
	Callers []string
	// StopsNext are the units that it stops or restarts as soon as the service has stopped.
	StopsNext []string
	// Waiting are the services that are down until the next process is ready.
	Waiting []string
	// StopCommands are the command lines of ExecStop= and ExecStopPost=.
	StopCommands []string
	// StartDelay is how long the commands before the main process took in the last start.
	StartDelay time.Duration
}

// RestartOfThisService describes the running restart of the service of this process.
func RestartOfThisService(ctx context.Context) (Restart, error) {
	list, err := Run(ctx, "list-jobs", "--no-legend", "--full")
	if err != nil {
		return Restart{}, err
	}
	const properties = "Names,After,Before,ExecStop,ExecStopPost,ExecStartPre,InactiveExitTimestampMonotonic,ExecMainStartTimestampMonotonic"
	shown, err := Run(ctx, "show", "--property", properties, thisService())
	return restartOf(parseJobs(list), shown, Processes("/proc")), err
}

func restartOf(jobs []job, shown string, all procfs.Procs) (r Restart) {
	values := make(map[string]string)
	for line := range strings.Lines(shown) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[key] = value
		if _, command, ok := strings.Cut(value, "argv[]="); ok && strings.HasPrefix(key, "ExecStop") {
			command, _, _ = strings.Cut(command, " ; ignore_errors=")
			r.StopCommands = append(r.StopCommands, command)
		}
	}
	r.Callers = callersOf(all, strings.Fields(values["Names"]))
	r.StopsNext = stopsAmong(jobs, strings.Fields(values["After"]))
	later := strings.Fields(values["Before"])
	for _, j := range jobs { // a restart's job becomes a start when its unit has stopped
		if j.kind == "start" && strings.HasSuffix(j.unit, ".service") && slices.Contains(later, j.unit) {
			r.Waiting = append(r.Waiting, j.unit)
		}
	}
	began, noBeginning := time.ParseDuration(values["InactiveExitTimestampMonotonic"] + "us")
	started, noStart := time.ParseDuration(values["ExecMainStartTimestampMonotonic"] + "us")
	if values["ExecStartPre"] != "" && errors.Join(noBeginning, noStart) == nil {
		r.StartDelay = started - began
	}
	return r
}

// callersOf returns the services in which a systemctl restarts the unit that has these names.
func callersOf(all procfs.Procs, names []string) (services []string) {
	restarts := func(word string) bool { return strings.HasSuffix(word, "restart") }
	isName := func(word string) bool { return slices.Contains(names, word) || slices.Contains(names, word+".service") }
	for _, p := range all {
		if name, _ := p.Comm(); name != "systemctl" { // a process can end at any time
			continue
		}
		if argv, _ := p.CmdLine(); slices.ContainsFunc(argv, restarts) && slices.ContainsFunc(argv, isName) {
			services = append(services, ServiceOf(p))
		}
	}
	return services
}

// thisService returns the unit of this process, or "".
func thisService() string {
	self, err := procfs.Self()
	// systemd sets the variable, so a program that a login shell has started asks nothing.
	if err != nil || os.Getenv("INVOCATION_ID") == "" || !Booted() {
		return ""
	}
	return ServiceOf(self)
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
