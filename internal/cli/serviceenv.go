package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// adoptServiceEnvironment replaces the variables of root's shell by those of raftvip's service. A check
// that this command runs then behaves as under the daemon, and its user learns none of root's keys.
// The file's loader and the drivers need the same variables. systemctl does not: see systemctl.KeepEnvironment.
// Without systemd the daemon inherits a shell's variables too, so they stay.
func adoptServiceEnvironment(ctx context.Context) error {
	if !systemctl.Booted() || os.Geteuid() != 0 {
		return nil
	}
	env, err := systemctl.Environment(ctx, "raftvip.service", "/etc/default/raftvip")
	if err != nil {
		return fmt.Errorf("read the environment of raftvip.service: %w", err)
	}
	if dir := os.Getenv(machine.EnvDMI); dir != "" {
		env = append(env, machine.EnvDMI+"="+dir)
	}
	os.Clearenv()
	for _, pair := range env {
		name, value, _ := strings.Cut(pair, "=")
		if setsUpDaemon := strings.HasPrefix(name, "RAFTVIP_") && name != machine.EnvDMI; setsUpDaemon {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("set %s from the environment of raftvip.service: %w", name, err)
		}
	}
	return nil
}

// warnOfLiteralPath explains why a command will not be found after a line such as PATH=$PATH:/opt/bin.
func warnOfLiteralPath(talk io.Writer) {
	if path := os.Getenv("PATH"); strings.Contains(path, "$") {
		fmt.Fprintf(talk, "warning: checks and hooks get PATH=%s, because systemd expands no variable\n", path)
		fmt.Fprintln(talk, "hint: write out each directory in /etc/default/raftvip, such as /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	}
}
