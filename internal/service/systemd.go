package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// markerDir is where raftvip-track@.service keeps a file for each service that is up.
const markerDir = "/run/raftvip-track"

// ReloadMarker is appended to a service's name for the marker that each reload renews. No unit has it in its name.
const ReloadMarker = "+reload"

// ErrNoSystemd means that the machine can have no tracked service.
var ErrNoSystemd = errors.New("this machine does not run systemd")

// Systemd is the real Manager.
type Systemd struct{}

const trackingPrefix = "raftvip-track@"

func trackingUnit(name string) string { return trackingPrefix + name + ".service" }

const shownProperties = "--property=LoadState,ActiveState,SubState,Result,ReloadResult,Job,MainPID,NRestarts,ControlGroup," +
	"InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic," +
	"Type,RestartMode,UnitFileState,RemainAfterExit,TriggeredBy,ExecStart,ExecReload,PIDFile,NotifyAccess,Wants,WantedBy,RequiredBy,BoundBy,UpheldBy"

// Show implements Manager.
func (Systemd) Show(ctx context.Context, name string) (Unit, error) {
	if !systemctl.Booted() {
		return Unit{}, ErrNoSystemd
	}
	out, err := systemctl.Run(ctx, "show", shownProperties, name+".service")
	if err != nil {
		return Unit{}, err
	}
	u, job, cgroup := parseUnit(out)
	u.Cgroups = cgroupsBelow(cgroup)
	if u.failedToStart() {
		u.Unbound = unboundAddress(ctx, name)
	}
	if job != "" {
		out, err = systemctl.Run(ctx, "list-jobs", "--no-legend", "--full")
		u.Job, u.Shutdown = parseJobs(out, job)
	}
	return u, err
}

// parseUnit reads the output of systemctl show. It also returns the ID of the unit's job and the path of its cgroup.
func parseUnit(out string) (u Unit, job, cgroup string) {
	texts := map[string]*string{
		"LoadState": &u.LoadState, "ActiveState": &u.ActiveState, "SubState": &u.SubState, "Result": &u.Result,
		"Type": &u.Type, "RestartMode": &u.RestartMode, "UnitFileState": &u.UnitFileState, "ControlGroup": &cgroup,
		"ReloadResult": &u.ReloadResult, "PIDFile": &u.PIDFile, "NotifyAccess": &u.NotifyAccess,
	}
	var startBegan, startEnded uint64
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "InactiveExitTimestampMonotonic":
			startBegan, _ = strconv.ParseUint(value, 10, 64) // 0 for never
		case "ActiveEnterTimestampMonotonic":
			startEnded, _ = strconv.ParseUint(value, 10, 64) // 0 for never
		case "Job":
			job = strings.TrimPrefix(value, "0") // older versions say 0 for none
		case "MainPID":
			u.MainPID, _ = strconv.Atoi(value) // 0 for none
		case "NRestarts":
			u.NRestarts, _ = strconv.Atoi(value) // 0 if it is not set
		case "RemainAfterExit":
			u.RemainAfterExit = value == "yes"
		case "TriggeredBy":
			for _, trigger := range systemctl.Words(value) {
				if strings.HasSuffix(trigger, ".socket") {
					u.Socket = trigger
				}
			}
		case "ExecStart":
			u.Conmon = strings.Contains(value, "--sdnotify=conmon")
		case "ExecReload":
			u.ReloadCommands += strings.Count(value, "{ path=")
		case "Wants":
			u.Wants = systemctl.Words(value)
		case "WantedBy", "RequiredBy", "BoundBy", "UpheldBy":
			u.WantedBy = append(u.WantedBy, systemctl.Words(value)...)
		default:
			if to := texts[key]; to != nil {
				*to = value
			}
		}
	}
	u.WasActive = startEnded != 0 && startEnded >= startBegan
	return u, job, cgroup
}

// parseJobs finds a job in the lines "ID UNIT TYPE STATE" of systemctl list-jobs.
func parseJobs(out, id string) (kind string, shutdown bool) {
	kind = "ended" // since the unit was read, whose state is then out of date
	for line := range strings.Lines(out) {
		switch job := strings.Fields(line); {
		case len(job) < 3:
		case job[0] == id:
			kind = job[2]
		case job[1] == "shutdown.target" && job[2] == "start":
			shutdown = true
		}
	}
	return kind, shutdown
}

// Track implements Manager.
func (m Systemd) Track(ctx context.Context, name string) error {
	tracking := trackingUnit(name)
	service, err := m.Show(ctx, name)
	if err != nil {
		return err
	}
	// Also for a service that is not installed yet, so that its first start is tracked.
	if !slices.Contains(service.Wants, tracking) {
		if _, err := systemctl.Run(ctx, "enable", "--quiet", tracking); err != nil {
			return err
		}
		if service, err = m.Show(ctx, name); err != nil {
			return err
		}
	}
	switch {
	case service.Absent():
		return ErrNotFound
	case !service.settledUp():
		return nil
	}
	// With the default job mode, BindsTo= would start a service that was stopped just now.
	if _, err := systemctl.Run(ctx, "start", "--job-mode=ignore-requirements", tracking); err != nil || !m.Marker(name).IsZero() {
		return err
	}
	// The unit was active, and something else has removed its marker.
	return os.WriteFile(filepath.Join(markerDir, name), nil, 0o644)
}

// Untrack implements Manager.
func (Systemd) Untrack(ctx context.Context, name string) error {
	_, err := systemctl.Run(ctx, "disable", "--quiet", "--now", trackingUnit(name))
	return err
}

// Marker implements Manager.
func (Systemd) Marker(name string) time.Time {
	info, err := os.Stat(filepath.Join(markerDir, name))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// Watch implements Manager.
func (Systemd) Watch(ctx context.Context, changed func()) error {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	defer watcher.Close()
	if err := errors.Join(os.MkdirAll(markerDir, 0o755), watcher.Add(markerDir)); err != nil {
		return err
	}
	for {
		changed()
		select {
		case event := <-watcher.Events:
			if event.Name == markerDir && event.Has(fsnotify.Remove|fsnotify.Rename) {
				return fmt.Errorf("%s was removed", markerDir)
			}
		case err := <-watcher.Errors:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}
