package cli

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// keepalivedFlags are keepalived's options, so that a unit file or script written
// for it goes on working: without a command they mean run, -t check-config.
type keepalivedFlags struct {
	useFile, pidFile, signum, namespace string
	configTest                          string // where the result goes, "-" for stdout, "" for no test
	dontFork, logConsole, allConfig     bool
	version                             bool
	logDetail                           int
}

// ignoredFlags are those of keepalived that ask for nothing here, or for what is always
// so, with a reason if their user might miss something.
var ignoredFlags = []struct {
	long, short string
	value       bool
	reason      string
}{
	{"vrrp", "P", false, ""},
	{"check", "C", false, "raftvip has no LVS health checkers"},
	{"no_bfd", "B", false, ""},
	{"all", "", false, ""},
	{"log-facility", "S", true, "raftvip logs to stderr, which systemd sends to the journal"},
	{"no-syslog", "G", false, ""},
	{"log-file", "g", true, "raftvip logs to stderr; redirect stderr to the file"},
	{"flush-log-file", "", false, ""},
	{"umask", "u", true, ""},
	{"release-vips", "X", false, ""},
	{"dont-release-vrrp", "V", false, "raftvip always removes its addresses when it stops, because another node takes them over"},
	{"dont-release-ipvs", "I", false, ""},
	{"dont-respawn", "R", false, ""},
	{"vrrp_pid", "r", true, ""},
	{"checkers_pid", "c", true, ""},
	{"bfd_pid", "b", true, ""},
	{"address-monitoring", "a", false, ""},
	{"snmp", "x", false, "there is no SNMP agent"},
	{"snmp-agent-socket", "A", true, "there is no SNMP agent"},
	{"core-dump", "m", false, "set LimitCORE= of the service and GOTRACEBACK=crash"},
	{"core-dump-pattern", "M", true, "set kernel.core_pattern"},
}

func (k *keepalivedFlags) register(root *cobra.Command) {
	f := root.Flags()
	f.StringVar(&k.useFile, "use-file", "", "the same as --config")
	f.BoolVarP(&k.dontFork, "dont-fork", "n", false, "stay in the foreground (raftvip always does)")
	f.BoolVarP(&k.logConsole, "log-console", "l", false, "log to the console (raftvip always does)")
	f.CountVarP(&k.logDetail, "log-detail", "D", "log more; twice: debug")
	f.StringVarP(&k.configTest, "config-test", "t", "", "check the configuration and exit; -t=`FILE` writes the result to a file")
	f.Lookup("config-test").NoOptDefVal = "-"
	f.StringVarP(&k.pidFile, "pid", "p", "", "write the process ID to `FILE`")
	f.BoolVarP(&k.allConfig, "all-config", "e", false, "treat a missing include as an error")
	f.StringVarP(&k.namespace, "namespace", "s", "", "not supported: start raftvip inside the network namespace instead")
	f.StringVar(&k.signum, "signum", "", "print the signal number for `WHAT`: STOP, RELOAD, DATA, STATS or JSON")
	f.BoolVarP(&k.version, "version", "v", false, "print the version")
	for _, i := range ignoredFlags {
		if i.value {
			f.StringP(i.long, i.short, "", "accepted, has no effect")
		} else {
			f.BoolP(i.long, i.short, false, "accepted, has no effect")
		}
		f.Lookup(i.long).Hidden = true
	}
	// Only the manual lists these options.
	root.SetHelpFunc(withoutOwnFlags(root.HelpFunc()))
}

// keepalivedArgs writes -tFILE, which getopt understands and pflag does not, as -t=FILE.
func keepalivedArgs(args []string) []string {
	if len(args) == 0 || !strings.HasPrefix(args[0], "-") {
		return args // a command has no such option
	}
	out := make([]string, len(args))
	for i, a := range args {
		if file, ok := strings.CutPrefix(a, "-t"); ok && strings.HasPrefix(file, "/") {
			a = "-t=" + file
		}
		out[i] = a
	}
	return out
}

func (k *keepalivedFlags) run(cmd *cobra.Command, g *globals) error {
	if k.useFile != "" {
		if g.config != "" && g.config != k.useFile {
			return usageError{errors.New("--use-file and --config name different files")}
		}
		g.config = k.useFile
	}
	g.allConfig = k.allConfig
	switch {
	case k.version:
		fmt.Fprintf(cmd.OutOrStdout(), "raftvip %s\n", version)
		return nil
	case k.signum != "":
		return printSignal(cmd, k.signum)
	case k.namespace != "":
		return api.WithHint(usageError{errors.New("-s is not supported: raftvip runs in the network namespace that it is started in")},
			fmt.Sprintf("start it with: ip netns exec %s raftvip run", k.namespace))
	case k.configTest != "":
		return k.test(cmd, g)
	}
	asked := false
	cmd.Flags().Visit(func(f *pflag.Flag) { asked = asked || f.Name != "help" })
	if !asked {
		return cmd.Help()
	}
	for _, i := range ignoredFlags {
		if cmd.Flags().Changed(i.long) && i.reason != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s has no effect: %s\n", i.long, i.reason)
		}
	}
	level := "info"
	if k.logDetail > 1 {
		level = "debug"
	}
	return runDaemon(g, runOptions{level: level, format: "text", pidFile: k.pidFile})
}

// Exit codes of "keepalived -t".
const (
	exitUnusable       = 4
	exitUnknownKeyword = 5
)

// test is -t. An unknown keyword is the only warning that fails it, so that a file which keepalived's -t passes also passes here.
func (k *keepalivedFlags) test(cmd *cobra.Command, g *globals) error {
	out := cmd.OutOrStdout()
	if k.configTest != "-" {
		path, flags := atomicfile.FollowOwnLinks(k.configTest), os.O_WRONLY|os.O_CREATE|os.O_TRUNC
		if isDescriptor := strings.HasPrefix(path, "/proc/"); !isDescriptor { // such as /dev/stdout
			flags |= syscall.O_NOFOLLOW
		}
		f, err := os.OpenFile(path, flags, 0o666)
		if errors.Is(err, syscall.ELOOP) {
			return api.WithHint(fmt.Errorf("%s is a symbolic link that another user may have made", path), "remove the link, or name another file")
		}
		if err != nil {
			return fmt.Errorf("write the result of the test: %w", err)
		}
		defer f.Close()
		out = f
	}
	r, err := checkConfig(cmd.Context(), out, g, g.settings().ConfigPath, false)
	if quiet, ok := errors.AsType[quietError](err); ok && quiet.code == exitError {
		return quietError{exitUnusable}
	}
	if err == nil && r.unknown {
		return quietError{exitUnknownKeyword}
	}
	return err
}

// signalJSON is keepalived's SIGRTMIN+2, with the 34 that C libraries on Linux have for
// SIGRTMIN.
const signalJSON = syscall.Signal(36)

// signals are those that the daemon acts on, by keepalived's names for what they do.
var signals = map[string]syscall.Signal{
	"STOP": syscall.SIGTERM, "RELOAD": syscall.SIGHUP, "DATA": syscall.SIGUSR1, "STATS": syscall.SIGUSR2, "JSON": signalJSON,
}

// printSignal is --signum: scripts use it as kill -$(raftvip --signum=RELOAD).
func printSignal(cmd *cobra.Command, name string) error {
	s, ok := signals[name]
	if !ok {
		return usageError{fmt.Errorf("--signum %s: must be one of %s", name, strings.Join(slices.Sorted(maps.Keys(signals)), ", "))}
	}
	fmt.Fprintln(cmd.OutOrStdout(), int(s))
	return nil
}

// dump writes what keepalived writes on a signal.
func dump(d *daemon.Daemon, s os.Signal, log *slog.Logger) {
	for name, one := range signals {
		if one != s {
			continue
		}
		if path, err := d.Dump(name); err != nil {
			log.Error("cannot write the dump file that a signal requested", "error", err)
		} else {
			log.Info("wrote the dump file that a signal requested", "file", path)
		}
	}
}
