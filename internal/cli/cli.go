// Package cli implements the commands of raftvip: flags, text and JSON output, and exit codes.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/keepalived"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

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

// version is the program's version. Main sets it.
var version = "devel"

// Main runs the command that args name and returns its exit code.
func Main(programVersion string, args []string) int {
	version = programVersion
	return run(args)
}

func run(args []string) int {
	root := rootCommand()
	root.SetArgs(keepalivedArgs(args))
	err := execute(root)
	if err == nil {
		return exitOK
	}
	report(err)
	return exitCode(err)
}

// execute runs the command line. An error in its use gets the help of that command as a hint.
func execute(root *cobra.Command) error {
	cmd, err := root.ExecuteC()
	if usage := (usageError{}); cmd != root && errors.As(err, &usage) && api.HintOf(err) == "" {
		return api.WithHint(err, fmt.Sprintf("see %q", cmd.CommandPath()+" --help"))
	}
	return err
}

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
	if hint := hintOf(err); hint != "" {
		say(priorityInfo, "hint: "+display.Text(display.LocalizeTimes(hint)))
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

// globals are the flags that every command has.
type globals struct {
	config, configID, dataDir, socket string
	json                              bool
	// allConfig: a missing include is an error.
	allConfig bool
	// notes: check-config also prints what needs no action.
	notes bool
	// stage is the step of a migration at which the file is read.
	stage config.Stage
	// dialer reaches the control socket. systemd is set if systemd runs this machine.
	dialer  api.Dialer
	systemd bool
}

// settings merges flags and environment; a flag wins.
func (g *globals) settings() configfile.Settings {
	return configfile.Settings{
		ConfigPath: cmp.Or(g.config, os.Getenv("RAFTVIP_CONFIG")), ConfigID: g.configID, AllIncludes: g.allConfig,
		DataDir: cmp.Or(g.dataDir, os.Getenv("RAFTVIP_DATA_DIR")), Socket: cmp.Or(g.socket, os.Getenv("RAFTVIP_SOCKET")),
		Program: version, Stage: g.stage,
	}
}

// client returns a client of the daemon. The configuration file is only read
// for the socket's path, so a file with errors does not stop "raftvip status".
func (g *globals) client() *api.Client {
	s := g.settings()
	if s.Socket == "" {
		s.Socket = s.Raft().Socket
	}
	return api.NewClientOver(cmp.Or[api.Dialer](g.dialer, new(net.Dialer)), s.Socket)
}

// status asks the daemon for its status, and prints nothing while it waits.
func (g *globals) status(ctx context.Context) (st api.Status, err error) {
	err = g.client().Call(ctx, api.PathStatus, struct{}{}, &st)
	return st, err
}

func rootCommand() *cobra.Command { return commandsOn(&globals{systemd: systemctl.Booted()}) }

func commandsOn(g *globals) *cobra.Command {
	var legacy keepalivedFlags
	root := &cobra.Command{
		Use:           "raftvip",
		Short:         "Virtual IP addresses that survive without multicast",
		Long:          rootHelp,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          refuseUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return legacy.run(cmd, g)
		},
	}
	p := root.PersistentFlags()
	p.StringVarP(&g.config, "config", "f", "", "configuration `FILE` (default /etc/raftvip/raftvip.conf; RAFTVIP_CONFIG)")
	p.StringVarP(&g.configID, "config-id", "i", "", "use the @`ID` lines of the file (default: host name)")
	p.StringVar(&g.dataDir, "data-dir", "", "data directory `DIR` (default /var/lib/raftvip; RAFTVIP_DATA_DIR)")
	p.StringVar(&g.socket, "socket", "", "control socket `PATH` (default /run/raftvip/raftvip.sock; RAFTVIP_SOCKET)")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	legacy.register(root)
	addGroup(root, "Set up", initCommand(g), joinCommand(g), tokenCommand(g), migrateCommand(g), setCommand(g), serviceCommand(g), tiebreakCommand(g), vipCommand(g))
	addGroup(root, "Inspect", statusCommand(g), doctorCommand(g), historyCommand(g), announceCommand(g), debugCommand(g), versionCommand(g))
	addGroup(root, "Maintain", drainCommand(g), undrainCommand(g), transferCommand(g), drillCommand(g), reloadCommand(g), nodeCommand(g), leaveCommand(g), secretCommand(g))
	addGroup(root, "Recover", backupCommand(g), recoverCommand(g), cleanupCommand(g), resetCommand(g))
	addGroup(root, "Work with files", checkConfigCommand(g), configCommand(g), importCommand(g))
	addGroup(root, "Run", runCommand(g), witnessCommand(g), runWhileOwnerCommand(g), checkURLCommand(), manualCommand(), serveScriptsCommand(), examineHostCommand())
	addExamples(root)
	wrapArgs(root)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	completeArgs(g, root)
	return root
}

// parentCommand returns a command, such as vip, that is usable only with one of its subcommands.
// Otherwise a misspelt one would print help and exit with 0.
func parentCommand(use, short string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs}
	c.AddCommand(subs...)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		var names []string
		for _, sub := range cmd.Commands() {
			names = append(names, sub.Name())
		}
		slices.Sort(names)
		what := "a command is missing"
		if len(args) > 0 {
			what = fmt.Sprintf("unknown command %q", args[0])
		}
		return withSuggestion(cmd, args, usageError{fmt.Errorf("%s: %s; must be %s", cmd.CommandPath(), what, strings.Join(names, ", "))})
	}
	return c
}

// wrapArgs makes wrong arguments usage errors.
func wrapArgs(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return usageError{fmt.Errorf("%s: %w", cmd.CommandPath(), inWords(cmd, args, err))}
			}
			// As of "$NODE" where that is not set; it must not mean "any node".
			if slices.Contains(args, "") {
				return usageError{fmt.Errorf("%s: an argument is empty", cmd.CommandPath())}
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		wrapArgs(sub)
	}
}
