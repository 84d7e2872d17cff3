package service

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
)

// A Unit is what systemd says about a service. The fields are named after its properties (systemctl show).
type Unit struct {
	LoadState, ActiveState, SubState, Result string
	MainPID                                  int
	// ReloadResult is that of the last reload since its start.
	ReloadResult string
	// NRestarts counts the restarts that systemd has made by itself.
	NRestarts int
	// WasActive means that its last start has completed.
	WasActive bool
	// Job is the type of the pending job, such as "restart", or "". Shutdown is set if the job is part of the machine's shutdown.
	Job      string
	Shutdown bool
	// Cgroups are the service's cgroup and those below it.
	Cgroups []Cgroup
	// Unbound is as in api.Service.
	Unbound string
	UnitFile
}

// A UnitFile has the settings that decide how much a unit's state says about its server.
type UnitFile struct {
	Type, RestartMode, UnitFileState string
	RemainAfterExit                  bool
	// Socket is the unit that starts the service on demand, or "".
	Socket string
	// Conmon is set if Podman reports the unit as ready when its container has started.
	Conmon bool
	// WantedBy includes the units that require this one.
	Wants, WantedBy []string
	// PIDFile and NotifyAccess say how another process can become the main one.
	PIDFile, NotifyAccess string
	// ReloadCommands counts the lines of ExecReload.
	ReloadCommands int
}

// Runs reports whether the unit is active.
func (u Unit) Runs() bool { return u.active() }

// Absent reports whether the machine has no such service.
func (u Unit) Absent() bool { return u.LoadState == "not-found" && !u.active() }

func (u Unit) active() bool    { return u.ActiveState == "active" || u.reloading() }
func (u Unit) reloading() bool { return u.ActiveState == "reloading" || u.ActiveState == "refreshing" }

// settledUp reports whether the unit runs and is not about to stop.
func (u Unit) settledUp() bool { return u.active() && (u.Job == "" || u.Job == "reload") }

// changing reports whether the unit is on its way to another state.
func (u Unit) changing() bool {
	return u.Job != "" || u.ActiveState == "activating" || u.ActiveState == "deactivating"
}

// endsWithItsProcesses reports whether systemd is sure to remove the marker once the unit has no process.
func (u Unit) endsWithItsProcesses() bool {
	// One command of a reload may stop the server, and the next one start it.
	emptyInReload := u.ReloadCommands > 1 && (u.Type == "forking" || u.PIDFile != "" || u.NotifyAccess == "all")
	staysUp := u.RemainAfterExit || u.Type == "oneshot" || u.RestartMode == "direct"
	// A waiting client starts the service again, which can cancel the stop of the tracking unit.
	returnsAtOnce := u.Socket != ""
	return u.active() && u.MainPID != 0 && len(u.Cgroups) > 0 && !emptyInReload && !staysUp && !returnsAtOnce
}

// failed reports whether Result shows a crash or a failed start.
func (u Unit) failed() bool {
	switch u.Result {
	case "", "success", "exec-condition": // ExecCondition has only skipped the start
		return false
	case "timeout": // after a complete start, it is the stop that has timed out, or rarely RuntimeMaxSec
		return !u.WasActive
	}
	return true
}

// cause says why a service is down, or returns "" if systemd knows no reason.
func (u Unit) cause() api.ServiceCause {
	switch {
	case u.Absent():
		return api.ServiceAbsent
	case u.Shutdown:
		return api.ServiceShutDown
	case u.failed(), u.SubState == "auto-restart":
		return api.ServiceCrashed
	case u.Job == "restart":
		return api.ServiceRestarted
	case u.ActiveState == "activating", u.Job == "start":
		return api.ServiceStarting
	case u.settledUp():
		return ""
	case u.Job == "" && (u.Result == "timeout" || u.ActiveState == "deactivating"):
		return api.ServiceEnded // by itself, by RuntimeMaxSec, or by a stop whose job has ended
	}
	return api.ServiceStopped
}

// containerEngines are the services that stay up when a container dies.
var containerEngines = []string{"docker", "containerd", "podman", "crio", "k3s", "k3s-agent", "kubelet"}

// Caveat says why the state of the named service cannot be trusted, and what to do. Both are "" if it can.
func (u Unit) Caveat(name string) (why, fix string) {
	const addCheck = "check a URL too: raftvip set --check URL"
	startsOnDemand := u.Socket != "" && (u.UnitFileState != "enabled" || !u.active())
	switch {
	case u.Absent():
	case slices.Contains(containerEngines, name):
		return "it stays up when a container dies", addCheck
	case len(u.Wrapped(name)) > 0:
		return WrapperCaveat(u.Wrapped(name))
	case u.outlivesItsServer():
		return "it has RemainAfterExit=yes or Type=oneshot, so it can stay up when its server dies", "track the unit of the server itself, or " + addCheck
	case u.RestartMode == "direct":
		return "it has RestartMode=direct, so a crash is noticed only after seconds", "set RestartMode=normal with: systemctl edit " + name
	case startsOnDemand:
		return u.Socket + " starts it on demand, and it counts as down until then", "enable the service itself: systemctl enable --now " + name + ".service"
	case u.Conmon:
		return "it counts as up as soon as its container has started", "give the container a health check and Notify=healthy"
	case u.Type == "simple", u.Type == "exec", u.Type == "idle":
		return fmt.Sprintf("it has Type=%s, so it counts as up before it accepts connections", u.Type), addCheck
	}
	return "", ""
}

// Warnings returns what an operator should know who starts to track the named service on a node.
func (u Unit) Warnings(name, node string) (all []string) {
	switch {
	case u.Absent():
		all = append(all, fmt.Sprintf("%s has no service %s; it counts as down there until it is installed", node, name))
	case u.Unbound != "":
		fix := api.Service{Name: name, Unbound: u.Unbound}.BindCommand()
		all = append(all, fmt.Sprintf("service %s cannot listen on %s without ip_nonlocal_bind; in a root shell on %s, run: %s", name, u.Unbound, node, fix))
	case !u.active():
		all = append(all, fmt.Sprintf("service %s is down on %s; run there: systemctl enable --now %[1]s", name, node))
	}
	if why, fix := u.Caveat(name); why != "" {
		all = append(all, fmt.Sprintf("service %s on %s: %s; %s", name, node, why, fix))
	}
	return all
}
