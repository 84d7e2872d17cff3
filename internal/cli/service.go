package cli

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// leaderWithin limits how long a command waits for a cluster that has no leader yet, such
	// as a newly created one.
	leaderWithin = 30 * time.Second
	askAgain     = 250 * time.Millisecond
)

// waitOut retries f while the cluster is not ready, and prints each new reason for waiting.
func waitOut(ctx context.Context, talk io.Writer, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	printed := ""
	for {
		err := f(ctx)
		r, refused := errors.AsType[*state.Refusal](err)
		if !refused || r.Code != state.CodeNoLeader && r.Code != state.CodeNotReady && r.Code != state.CodeNotLeader {
			return err
		}
		if r.Message != printed {
			printed = r.Message
			fmt.Fprintf(talk, "%s; waiting up to %s ...\n", r.Message, leaderWithin)
		}
		if wait.Sleep(ctx, askAgain) != nil {
			return err
		}
	}
}

// startService implements --now. It installs the systemd service if necessary, starts it, and
// returns when the node is a voter.
func (n *nodeFlags) startService(ctx context.Context, g *globals, data *store.DataDir, out, talk io.Writer) error {
	if !n.now {
		return nil
	}
	data.Close() // release the lock for the daemon
	if err := installMissingUnits(ctx, talk); err != nil {
		return api.WithHint(fmt.Errorf("install the systemd service: %w", err), "the data directory is ready; start the daemon with: raftvip run")
	}
	cmd := exec.CommandContext(ctx, "systemctl", "enable", "--now", "raftvip.service")
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	if err := cmd.Run(); err != nil {
		return api.WithHint(fmt.Errorf("start the systemd service: %w", err), "the data directory is ready; see: journalctl -u raftvip; or start the daemon with: raftvip run")
	}
	return waitOut(ctx, talk, func(ctx context.Context) error {
		st, err := g.status(ctx)
		if err != nil {
			return err
		}
		if waits := notYet(st); waits != "" {
			return state.Refuse(state.CodeNoLeader, `the daemon keeps trying; "raftvip doctor" on a member shows whether a firewall blocks this node`,
				"the daemon is running, but %s", waits)
		}
		fmt.Fprintf(out, "%s runs, and is a full member\n", st.Node.Name)
		return nil
	})
}

// notYet returns why the node is not yet a full member of its cluster, or "" if it is one.
func notYet(st api.Status) string {
	switch {
	case st.Standalone:
		return ""
	case st.Phase != "":
		return st.Phase
	case st.Cluster.Leader == "":
		return "the nodes have not agreed on an owner yet"
	}
	for _, g := range st.Groups {
		if g.Voters < st.Cluster.Voters {
			return fmt.Sprintf("only %d of %d nodes take part in group %s so far", g.Voters, st.Cluster.Voters, g.Name)
		}
	}
	for _, n := range st.Nodes {
		if n.ID == st.Node.ID && (n.Role == "voter" || n.Role == "witness") {
			return ""
		}
	}
	return st.Node.Name + " has not caught up yet"
}

// unitFiles are the units of deploy/ without their comments. They are copies, because a package
// can embed only files from its own directory.
//
//go:embed units/*.service
var unitFiles embed.FS

// unitNames are the units that a node needs. The main unit is last, so that an interrupted
// installation still counts as missing.
var unitNames = []string{"raftvip-scripts.service", "raftvip-track@.service", "raftvip.service"}

// packagedProgram is the path of raftvip in unitFiles.
const packagedProgram = "/usr/sbin/raftvip"

// installMissingUnits installs the service for a raftvip that came without it, as from
// "go install". It uses the same paths as "make install".
func installMissingUnits(ctx context.Context, talk io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return installUnits(ctx, program, "/usr/local", talk)
}

// installUnits writes units for program below prefix, unless systemd already knows raftvip.service.
func installUnits(ctx context.Context, program, prefix string, talk io.Writer) error {
	loadState, err := systemctl.Run(ctx, "show", "--property=LoadState", "raftvip.service")
	if err != nil || loadState != "LoadState=not-found" {
		return err
	}
	if installed := filepath.Join(prefix, "sbin", "raftvip"); program != installed && !fitForUnit(program) {
		if err := installProgram(program, installed, talk); err != nil {
			return err
		}
		program = installed
	}
	for _, name := range unitNames {
		unit, err := unitFiles.ReadFile("units/" + name)
		if err != nil {
			return err
		}
		unit = bytes.ReplaceAll(unit, []byte(packagedProgram), []byte(program))
		if err := installFile(filepath.Join(prefix, "lib/systemd/system", name), unit, 0o644, talk); err != nil {
			return err
		}
	}
	_, err = systemctl.Run(ctx, "daemon-reload")
	return err
}

// installProgram copies raftvip. The daemon looks for the register driver beside itself, so that is
// copied too if the same user has put it there.
func installProgram(from, to string, talk io.Writer) error {
	copyFile := func(from, to string) error {
		content, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		return installFile(to, content, 0o755, talk)
	}
	if err := copyFile(from, to); err != nil {
		return err
	}
	driver := filepath.Join(filepath.Dir(from), "raftvip-register")
	var own, other syscall.Stat_t
	if syscall.Stat(from, &own) != nil || syscall.Lstat(driver, &other) != nil || other.Uid != own.Uid {
		return nil
	}
	return copyFile(driver, filepath.Join(filepath.Dir(to), filepath.Base(driver)))
}

// fitForUnit reports whether a unit may run program from its present path. The service runs as
// root, so only root may be able to replace the file. The path must also need no quoting. SELinux lets
// systemd start programs only from the system's own directories.
func fitForUnit(program string) bool {
	if !regexp.MustCompile(`^(/usr(/[\w.-]+)*)?/s?bin/[\w.-]+$`).MatchString(program) {
		return false
	}
	for path := program; path != "/"; path = filepath.Dir(path) {
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); err != nil || st.Uid != 0 || st.Mode&0o022 != 0 {
			return false
		}
	}
	return true
}

// installFile creates a file. It never replaces a file with different content.
func installFile(path string, content []byte, mode fs.FileMode, talk io.Writer) error {
	switch old, err := os.ReadFile(path); {
	case err == nil && bytes.Equal(old, content):
		return nil
	case err == nil:
		return fmt.Errorf("%s already exists with different content", path)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := atomicfile.WriteDurably(path, content, mode); err != nil {
		return err
	}
	fmt.Fprintln(talk, "installed", path)
	return nil
}
