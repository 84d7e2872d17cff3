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
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// markerDir is where raftvip-track@.service keeps a file for each service that is up.
const markerDir = "/run/raftvip-track"

// Systemd is the real Manager.
type Systemd struct{}

func trackingUnit(name string) string { return "raftvip-track@" + name + ".service" }

// A unit is what systemd says about a unit.
type unit struct {
	load, active, kind, job string
	mainPID                 int
	wants                   []string
}

func show(ctx context.Context, name string) (u unit, err error) {
	out, err := systemctl.Run(ctx, "show", "--property=LoadState,ActiveState,Type,Job,MainPID,Wants", name)
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "LoadState":
			u.load = value
		case "ActiveState":
			u.active = value
		case "Type":
			u.kind = value
		case "Job":
			u.job = strings.TrimPrefix(value, "0") // older versions say 0 for none
		case "MainPID":
			u.mainPID, _ = strconv.Atoi(value) // 0 for none
		case "Wants":
			u.wants = strings.Fields(value)
		}
	}
	return u, err
}

// Track implements Manager.
func (Systemd) Track(ctx context.Context, name string) error {
	if !systemctl.Booted() {
		return errors.New("this machine does not run systemd")
	}
	tracking := trackingUnit(name)
	service, err := show(ctx, name+".service")
	if err != nil {
		return err
	}
	// Also for a service that is not installed yet, so that its first start is tracked.
	if !slices.Contains(service.wants, tracking) {
		if _, err := systemctl.Run(ctx, "enable", "--quiet", tracking); err != nil {
			return err
		}
		if service, err = show(ctx, name+".service"); err != nil {
			return err
		}
	}
	switch {
	case service.load == "not-found":
		return ErrNotFound
	case !service.settledUp():
		return nil
	}
	// With the default job mode, BindsTo= would start a service that was stopped just now.
	_, err = systemctl.Run(ctx, "start", "--job-mode=ignore-requirements", tracking)
	return err
}

// settledUp reports whether the unit runs and is not about to stop.
func (u unit) settledUp() bool { return u.active == "reloading" || u.active == "active" && u.job == "" }

// softStops are the signals at which a server closes each keep-alive connection between two
// requests, and then exits.
var softStops = map[string]syscall.Signal{"haproxy": syscall.SIGUSR1, "hapee-lb": syscall.SIGUSR1, "nginx": syscall.SIGQUIT}

// StopSoftly starts the graceful shutdown of a known server that systemd is about to stop. Its
// keep-alive connections would otherwise never drain.
func StopSoftly(ctx context.Context, name string) error {
	u, err := show(ctx, name+".service")
	if err != nil || u.active != "active" || u.job == "" || u.mainPID <= 1 {
		return err
	}
	program, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", u.mainPID))
	if signal, known := softStops[strings.TrimSpace(string(program))]; known {
		return syscall.Kill(u.mainPID, signal)
	}
	return err
}

// Untrack implements Manager.
func (Systemd) Untrack(ctx context.Context, name string) error {
	_, err := systemctl.Run(ctx, "disable", "--quiet", "--now", trackingUnit(name))
	return err
}

// Caveat implements Manager.
func (Systemd) Caveat(ctx context.Context, name string) string {
	switch u, err := show(ctx, name+".service"); {
	case err != nil:
		return err.Error()
	case u.kind == "simple", u.kind == "exec", u.kind == "idle":
		return fmt.Sprintf("it has Type=%s, so it counts as up before it accepts connections", u.kind)
	case u.kind == "oneshot":
		return "it has Type=oneshot, so it stays up when the server that it started dies"
	}
	return ""
}

// UpSince implements Manager.
func (Systemd) UpSince(name string) (time.Time, bool) {
	info, err := os.Stat(filepath.Join(markerDir, name))
	if err != nil {
		return time.Time{}, false
	}
	return info.ModTime(), true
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
