package cli

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/daemon"
)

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
