package inplace

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/sys/systemd"
)

const (
	// askWithin limits a question to systemd, or to the installed program.
	askWithin = 2 * time.Second
	// scriptsUnit runs the checks and hooks.
	scriptsUnit = "raftvip-scripts.service"
	// FormatFlag is the flag of "raftvip version" that fails unless the program continues that Format.
	FormatFlag = "continues"
)

// notePath is in the unit's runtime directory, which survives only a restart. Tests change it.
var notePath = "/run/raftvip/restart.json"

// Systemd is the Host of a process in the unit raftvip.service.
type Systemd struct {
	// BeforeExit writes the rest of the log.
	BeforeExit func()
}

// Restarting implements Host. A signal alone does not tell a restart from a stop.
func (Systemd) Restarting(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	return systemctl.RestartsThisService(ctx)
}

// Check implements Host.
func (Systemd) Check(ctx context.Context) error {
	if !(systemd.Socket{}).Listens() {
		return errors.New("the daemon is not the main process of its service")
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	restart, err := systemctl.RestartOfThisService(ctx)
	if err := cmp.Or(err, checkRestart(restart)); err != nil {
		return err
	}
	// The path may name another file by now.
	if err := exec.CommandContext(ctx, os.Args[0], "version", "--"+FormatFlag, strconv.Itoa(Format)).Run(); err != nil {
		return fmt.Errorf("the installed program %s cannot continue this one: %w", os.Args[0], err)
	}
	return nil
}

// checkRestart returns why the addresses must not stay through what systemd does around the two processes.
func checkRestart(r systemctl.Restart) error {
	// Scripts for keepalived fail over in that way. In place, a check would restart the daemon for ever.
	if slices.Contains(r.Callers, scriptsUnit) {
		return errors.New("a check or a hook has asked for it")
	}
	isForeign := func(unit string) bool { return !strings.HasPrefix(unit, "raftvip") }
	// Without the daemon, nothing would move the addresses before that stop.
	if i := slices.IndexFunc(r.StopsNext, isForeign); i >= 0 {
		return fmt.Errorf("systemd stops %s next", r.StopsNext[i])
	}
	if i := slices.IndexFunc(r.Waiting, isForeign); i >= 0 {
		return fmt.Errorf("%s is down until this restart has ended", r.Waiting[i])
	}
	// Such a command may give up the owner's role, and no hook would restore it.
	isAdded := func(command string) bool { return !strings.HasPrefix(command, os.Args[0]+" cleanup") }
	if i := slices.IndexFunc(r.StopCommands, isAdded); i >= 0 {
		return fmt.Errorf("the unit's ExecStop= or ExecStopPost= runs %s", r.StopCommands[i])
	}
	if r.StartDelay > LeastLease/2 {
		return fmt.Errorf("the unit's ExecStartPre= took %v in the last start", r.StartDelay.Round(100*time.Millisecond))
	}
	return nil
}

// Leave implements Host.
func (Systemd) Leave(n Note) error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return os.WriteFile(notePath, text, 0o600)
}

// Take implements Host.
func (s Systemd) Take() (*Note, error) {
	n, readErr := s.Peek()
	if n == nil && readErr == nil {
		return nil, nil
	}
	if err := os.Remove(notePath); err != nil {
		return nil, err
	}
	return n, readErr
}

// Peek returns the note, or nil, and leaves it in place.
func (Systemd) Peek() (*Note, error) {
	text, err := os.ReadFile(notePath)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // a daemon of another user has no note
		return nil, nil
	}
	var n Note
	if err == nil {
		err = json.Unmarshal(text, &n)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", notePath, err)
	}
	return &n, nil
}

// AllowStop implements Host.
func (Systemd) AllowStop() { systemd.Socket{}.Extend(stopbudget.Allowed) }

// Exit implements Host.
func (s Systemd) Exit() {
	s.BeforeExit()
	os.Exit(0)
}
