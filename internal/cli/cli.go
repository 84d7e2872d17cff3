// Package cli implements the commands of raftvip: flags, text and JSON output, and exit codes.
package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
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
	addGroup(root, "Maintain", drainCommand(g), undrainCommand(g), transferCommand(g), drillCommand(g), reloadCommand(g), hookCommand(g), nodeCommand(g), leaveCommand(g), secretCommand(g))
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
