package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// This file turns an error into its "error:" and "hint:" lines, and into an exit code.

// Exit codes, as documented in docs/commands.md.
const (
	exitOK       = 0
	exitError    = 1
	exitUsage    = 2
	exitNoDaemon = 3
	exitNoQuorum = 4
	// Codes 5 to 8 are those of status; see verdict.ExitCode.

	// exitNeedsForce: refused, as it would silence all addresses or undo newer changes.
	exitNeedsForce = 9
)

// usageError is an error in how the command was called.
type usageError struct{ error }

func (u usageError) Unwrap() error { return u.error }

// quietError ends with an exit code and says nothing more.
type quietError struct{ code int }

func (q quietError) Error() string { return fmt.Sprintf("exit code %d", q.code) }

// exitWith returns the error that ends a command with code, which is nil for exitOK.
func exitWith(code int) error {
	if code == exitOK {
		return nil
	}
	return quietError{code}
}

// report prints "error:" and "hint:" lines to stderr.
func report(err error) {
	if os.Geteuid() != 0 && !inJournal() {
		err = withSudo(err, os.Args)
	}
	printError(logStream(), inJournal(), err)
}

func printError(w io.Writer, journal bool, err error) {
	if _, quiet := errors.AsType[quietError](err); quiet {
		return
	}
	say := func(priority int, line string) {
		text := []byte(line + "\n")
		if journal {
			text = prioritized(priority, text)
		}
		w.Write(text) // there is no other way to report a failed write
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		say(priorityError, "error: "+display.Line(display.LocalizeTimes(line)))
	}
	hint := hintOf(err)
	if hint != "" {
		say(priorityInfo, "hint: "+display.Text(display.LocalizeTimes(hint)))
	}
	if display.CitesManual(err.Error(), hint) {
		say(priorityInfo, display.ManualNote)
	}
}

// findKeepalived is a variable, so that the tests do not see a keepalived of their machine.
var findKeepalived = keepalived.Find

func migrateHint() string { return keepalived.MigrateHint(findKeepalived()) }

func hintOf(err error) string {
	if hint := api.HintOf(err); hint != "" {
		return hint
	}
	var usage usageError
	switch {
	case errors.As(err, &usage):
		return `see "raftvip help"`
	case errors.Is(err, api.ErrNoDaemon) && migrateHint() != "":
		return migrateHint()
	case errors.As(err, new(notSetUp)):
		return "this machine is in no cluster; create one with raftvip init (see: raftvip init --help), or paste the line that raftvip token create prints on a member"
	case errors.Is(err, api.ErrNoDaemon):
		return "start it with: systemctl enable --now raftvip (or: raftvip run); if it uses another control socket, give that with --socket"
	case errors.Is(err, pki.ErrOpenPermissions):
		return "make the file readable only by its owner: chmod 600"
	case errors.Is(err, syscall.EACCES) && os.Geteuid() == 0:
		return "root has no privilege over other users' files here, as in a container; make root the owner of the file and its directory"
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() == 0:
		return "root lacks a capability here; a container needs NET_ADMIN and NET_RAW"
	case errors.Is(err, fs.ErrPermission):
		return "run as root"
	}
	return ""
}

func exitCode(err error) int {
	var usage usageError
	var quiet quietError
	var refusal *state.Refusal
	switch {
	case errors.As(err, &quiet):
		return quiet.code
	case errors.As(err, &usage):
		return exitUsage
	case errors.Is(err, api.ErrNoDaemon), errors.Is(err, api.ErrNoAnswer):
		return exitNoDaemon
	case errors.As(err, &refusal) && refusal.Code == state.CodeNoLeader:
		return exitNoQuorum
	case errors.As(err, &refusal) && (refusal.Code == state.CodeSilences || refusal.Code == state.CodeOlder):
		return exitNeedsForce
	}
	return exitError
}
