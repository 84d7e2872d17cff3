package netlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"
)

// frrDir is where Debian's package frr has its daemons.
const frrDir = "/usr/lib/frr"

// StartFRR runs zebra and one more daemon of the installed FRR in the host, such as vrrpd or
// bgpd, logging to their output, and returns the latter. What it needs, such as the macvlan
// interfaces of vrrpd, has to be there. At most once for each host.
func (l *Lab) StartFRR(h *Host, daemon, config string) (*Proc, error) {
	for _, name := range []string{"zebra", daemon} {
		if _, err := os.Stat(filepath.Join(frrDir, name)); err != nil {
			return nil, fmt.Errorf("start FRR: package frr is not installed (make setup): %w", err)
		}
	}
	// Both change to the user frr at once, before they open any file.
	dir := l.frr(h)
	conf, sock := filepath.Join(dir, "frr.conf"), filepath.Join(dir, "zebra.sock")
	err := errors.Join(os.Chmod(l.dir, 0o711), os.Mkdir(dir, 0o755), giveTo("frr", dir), os.WriteFile(conf, []byte(config), 0o644))
	if err != nil {
		return nil, fmt.Errorf("prepare FRR of %s: %w", h.name, err)
	}
	zebra, err := l.startFRRDaemon(h, "zebra", os.DevNull)
	if err != nil {
		return nil, err
	}
	// The other tries again only after seconds if it is there first.
	for range 500 {
		if _, err = os.Stat(sock); err == nil {
			return l.startFRRDaemon(h, daemon, conf)
		}
		select {
		case <-zebra.Done():
			return nil, fmt.Errorf("start FRR in %s: zebra ended: %s", h.name, zebra.Tail(2000))
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil, fmt.Errorf("start FRR in %s: no socket of zebra: %s", h.name, zebra.Tail(2000))
}

// StartBFD adds bfdd to the FRR that runs in the host.
func (l *Lab) StartBFD(h *Host) error {
	_, err := l.startFRRDaemon(h, "bfdd", os.DevNull, "--bfdctl", filepath.Join(l.frr(h), "bfdd.sock"))
	return err
}

func (l *Lab) startFRRDaemon(h *Host, name, config string, more ...string) (*Proc, error) {
	dir := l.frr(h)
	return h.Start(Cmd{Args: append([]string{
		filepath.Join(frrDir, name), "--config_file", config, "--socket", filepath.Join(dir, "zebra.sock"),
		"--pid_file", filepath.Join(dir, name+".pid"), "--vty_socket", dir, "--vty_port", "0", "--log", "stdout",
	}, more...)})
}

// AskFRR returns what the host's FRR answers to a command.
func (l *Lab) AskFRR(ctx context.Context, h *Host, command string) (string, error) {
	return h.Exec(ctx, "vtysh", "--vty_socket", l.frr(h), "-c", command)
}

// frr is the directory of the files of the host's FRR.
func (l *Lab) frr(h *Host) string { return filepath.Join(l.dir, h.name+"-frr") }

func giveTo(name, path string) error {
	u, err := user.Lookup(name)
	if err != nil {
		return err
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil {
		return err
	}
	return os.Chown(path, uid, -1)
}
