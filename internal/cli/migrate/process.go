package migrate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// This file has what this machine does to a running keepalived.

// Scripts leaves out the programs that a script has left behind. keepalived adopts those, and they outlive it.
func (thisHost) Scripts(daemon []int) (scripts []Script, _ error) {
	all, err := procfs.AllProcs()
	for _, p := range all {
		stat, err := p.Stat()
		if err != nil || !slices.Contains(daemon, stat.PPID) || slices.Contains(daemon, p.PID) {
			continue // a process can end at any time
		}
		argv, _ := p.CmdLine()
		session, _ := unix.Getsid(stat.PPID)
		if leadsGroup := stat.PGRP == p.PID && stat.Session == session; leadsGroup && len(argv) > 0 {
			scripts = append(scripts, Script{p.PID, argv})
		}
	}
	return scripts, err
}

// Kill stops the parent first, because it would replace a dead child. The parent dies last, because a child gets
// SIGTERM at that moment, and would resign.
func (thisHost) Kill(daemon []int) error {
	var parents, children []int
	for _, pid := range daemon {
		if slices.Contains(daemon, parentOf(pid)) {
			children = append(children, pid)
		} else {
			parents = append(parents, pid)
		}
	}
	return errors.Join(signal(parents, unix.SIGSTOP), signal(children, unix.SIGKILL), signal(parents, unix.SIGKILL))
}

// parentOf returns 0 for a process that has ended.
func parentOf(pid int) int {
	p, _ := procfs.NewProc(pid)
	stat, _ := p.Stat()
	return stat.PPID
}

func signal(pids []int, s unix.Signal) (failed error) {
	for _, pid := range pids {
		if err := unix.Kill(pid, s); err != nil && !errors.Is(err, unix.ESRCH) {
			failed = errors.Join(failed, fmt.Errorf("signal keepalived's process %d: %w", pid, err))
		}
	}
	return failed
}

func (thisHost) CanCover() error {
	own, err := os.Readlink("/proc/self/ns/mnt")
	systemds, unknown := os.Readlink("/proc/1/ns/mnt")
	if err := errors.Join(err, unknown); err != nil || own == systemds {
		return err
	}
	return errors.New("this command has another mount namespace than systemd")
}

// Cover makes the copy beside the file, where it gets an SELinux label that keepalived may read.
func (thisHost) Cover(path string, text []byte) error {
	copied, err := os.CreateTemp(filepath.Dir(path), ".raftvip-")
	if err != nil {
		return err
	}
	_, err = copied.Write(text)
	err = errors.Join(err, copied.Close())
	if err == nil {
		err = unix.Mount(copied.Name(), path, "", unix.MS_BIND, "")
	}
	if err := errors.Join(err, os.Remove(copied.Name())); err != nil {
		return fmt.Errorf("mount a copy over %s: %w", path, err)
	}
	return nil
}

func (thisHost) Uncover(path string) error {
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount the copy of %s: %w", path, err)
	}
	return nil
}
