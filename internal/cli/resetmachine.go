package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// This file has what a reset does to the machine: its daemon, its units and its data directory.

const (
	// keptPrefix names the directories of old data. They are inside the data directory, which may be a mount point.
	keptPrefix = "reset-"
)

// A localDaemon says how the daemon of a node is run.
type localDaemon struct {
	// byUnit means that raftvip.service is this node's.
	byUnit bool
	// process is a daemon that runs outside that unit, or nil.
	process *os.Process
}

func (r *reset) findDaemon(ctx context.Context) (d localDaemon, _ error) {
	pid, err := listenerPID(r.raft.Socket)
	if err != nil {
		return d, fmt.Errorf("find the daemon's process: %w", err)
	}
	if r.g.systemd {
		out, err := systemctl.Run(ctx, "show", "--property=LoadState,MainPID", "raftvip.service")
		if err != nil {
			return d, err
		}
		properties, s := strings.Fields(out), r.g.settings()
		if pid > 0 && slices.Contains(properties, "MainPID="+strconv.Itoa(pid)) {
			return localDaemon{byUnit: true}, nil
		}
		d.byUnit = s.ConfigPath+s.DataDir+s.Socket == "" && slices.Contains(properties, "LoadState=loaded")
	}
	if pid > 0 {
		d.process, err = os.FindProcess(pid)
	}
	return d, err
}

// listenerPID returns the process that serves a Unix socket. It is 0 if there is none, or it is in another container.
func listenerPID(path string) (int, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer conn.Close()
	file, err := conn.File()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	peer, err := syscall.GetsockoptUcred(int(file.Fd()), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}

// stop tells the daemon to end, and disables its unit and those that track services.
func (d localDaemon) stop(ctx context.Context) error {
	if d.process != nil {
		if err := d.process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("stop the daemon: %w", err)
		}
	}
	if !d.byUnit {
		return nil
	}
	if _, err := systemctl.Run(ctx, "disable", "--now", "raftvip.service"); err != nil {
		return err
	}
	tracking, _ := filepath.Glob("/etc/systemd/system/*.wants/raftvip-track@*.service") // the pattern is valid
	for _, link := range tracking {
		if _, err := systemctl.Run(ctx, "disable", "--now", filepath.Base(link)); err != nil {
			return err
		}
	}
	_, err := systemctl.Run(ctx, "stop", "raftvip-scripts.service")
	return err
}

// putAside waits for the daemon's end, removes what it has left in the kernel, and moves its data to kept.
func (r *reset) putAside(ctx context.Context, kept string) error {
	ctx, cancel := context.WithTimeout(ctx, stopbudget.Allowed)
	defer cancel()
	var data *store.DataDir
	err := waiting(r.cmd.ErrOrStderr(), func() (err error) {
		for {
			data, err = store.OpenDataDir(r.raft.DataDir) // waits a second for the lock
			if !errors.Is(err, store.ErrDataDirInUse) || ctx.Err() != nil {
				return err
			}
		}
	})
	if err != nil {
		return api.WithHint(err, "stop the daemon, and repeat this command")
	}
	defer data.Close()
	if id, err := data.Identity(); err == nil && id.HasLog && !id.Witness {
		if err := cleanupAll(r.cmd, r.g); err != nil {
			fmt.Fprintf(r.cmd.ErrOrStderr(), "warning: %s\nhint: fix that, and run: raftvip cleanup --all\n", err)
		}
	}
	return datafiles.Move(data.Path(), kept)
}
