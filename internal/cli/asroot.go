package cli

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

var errNeedsRoot = errors.New("not permitted: this command must run as root")

func requireRoot() error {
	if os.Geteuid() != 0 {
		return errNeedsRoot
	}
	return nil
}

// withSudo replaces the hint of an error that root would not have got. args is the command line of another user.
func withSudo(err error, args []string) error {
	file, inFile := errors.AsType[*configfile.ConfigError](err)
	unreadable := inFile && saysDenied(file.Error())
	denied := unreadable || errors.Is(err, fs.ErrPermission) || errors.Is(err, errNeedsRoot)
	switch {
	case !denied:
		return err
	case strings.HasPrefix(api.HintOf(err), api.HintNoAccess):
		return api.WithHint(err, api.HintOf(err)+": "+sudoLine(args))
	}
	return api.WithHint(err, "run as root: "+sudoLine(args))
}

// saysDenied recognises a file without access in a diagnostic, which keeps only the text of its cause.
func saysDenied(diagnostic string) bool { return strings.Contains(diagnostic, syscall.EACCES.Error()) }

// sudoLine repeats a command line under sudo. It never prints a token, and cannot repeat a pipe.
func sudoLine(args []string) string {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--token") }) {
		return `repeat the line with "sudo raftvip" in place of "raftvip"`
	}
	line, plain := "sudo", regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	for _, arg := range args {
		if !plain.MatchString(arg) {
			arg = display.ShellQuote(arg)
		}
		line += " " + arg
	}
	return line
}
