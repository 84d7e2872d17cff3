package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The demo runs itself in new namespaces under these names. A flag or a variable could be set by
// mistake, and the process would then mount over the machine's /run.
const (
	asProbe = "raftvip-demo-probe"
	asShow  = "raftvip-demo-show"
)

// scratch has all files of the show. It is a tmpfs that only the demo sees.
const scratch = "/run"

// isolated returns the command that runs this program in new mount and network namespaces.
// An ordinary user also gets a user namespace, and is root in it.
func isolated(name string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args[0] = name
	cmd.Env = append(os.Environ(), "TMPDIR="+scratch)
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Setsid: true}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	cmd.SysProcAttr = attr
	return cmd
}

// probe makes a whole lab and discards it. Ubuntu 24.04 grants a user namespace, and refuses only its use.
func probe() error {
	out, err := isolated(asProbe).CombinedOutput()
	if err != nil && len(out) > 0 {
		return errors.New(strings.TrimPrefix(strings.TrimSpace(string(out)), "error: "))
	}
	if errors.Is(err, unix.ENOSPC) {
		return errors.New("a limit in /proc/sys/user forbids them")
	}
	if start, ok := errors.AsType[*os.PathError](err); ok {
		return start.Err
	}
	return err
}

// newLab makes the demo's network. Only a process from isolated may call it.
// The files and the guard's pins vanish with the mount namespace, even after kill -9.
func newLab(ctx context.Context) (*netlab.Lab, error) {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return nil, fmt.Errorf("make the mounts private: %w", err)
	}
	if err := unix.Mount("tmpfs", scratch, "tmpfs", 0, "mode=755"); err != nil {
		return nil, fmt.Errorf("mount a private %s: %w", scratch, err)
	}
	switch err := unix.Mount("bpf", "/sys/fs/bpf", "bpf", 0, "mode=700"); err {
	case nil:
	case unix.EPERM, unix.EACCES, unix.ENOENT, unix.ENODEV: // without eBPF, the daemons choose another guard
	default:
		return nil, fmt.Errorf("mount a private /sys/fs/bpf: %w", err)
	}
	return netlab.New(ctx, netlab.Options{Nodes: 2, Clients: 2, Minimal: true, Dir: scratch})
}

// install copies raftvip into the namespace, and returns its path there.
func install(program io.Reader) (string, error) {
	const path = scratch + "/bin/raftvip"
	content, err := io.ReadAll(program)
	if err != nil {
		return "", fmt.Errorf("read raftvip: %w", err)
	}
	if err := os.Mkdir(scratch+"/bin", 0o755); err != nil {
		return "", err
	}
	return path, os.WriteFile(path, content, 0o755)
}
