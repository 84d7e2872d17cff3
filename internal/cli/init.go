package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// runAsInit runs this very program again as a child, if it is process 1 of a container, and
// returns its exit code. Process 1 inherits what scripts have left behind, and has to wait for
// each of these processes, or they stay as zombies until no new one can be made; the daemon
// waits for its own children only. ok is false if the process is an ordinary one.
func runAsInit() (code int, ok bool, err error) {
	if os.Getpid() != 1 {
		return 0, false, nil
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	self, err := os.Executable()
	if err != nil {
		return 0, false, fmt.Errorf("run as process 1: %w", err)
	}
	child := &exec.Cmd{Path: self, Args: os.Args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	if err := child.Start(); err != nil {
		return 0, false, fmt.Errorf("run as process 1: %w", err)
	}
	for sig := range signals {
		switch sig {
		case syscall.SIGCHLD:
			if status, ended := reap(child.Process.Pid); ended {
				if status.Signaled() {
					return 128 + int(status.Signal()), true, nil
				}
				return status.ExitStatus(), true, nil
			}
		case syscall.SIGURG: // the runtime's own
		default:
			_ = child.Process.Signal(sig) // it may have ended just now
		}
	}
	return 0, true, nil
}

// reap waits for all children that have ended, and returns the result of the main child.
func reap(main int) (status syscall.WaitStatus, ended bool) {
	for {
		var s syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &s, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid <= 0:
			return status, ended
		case pid == main:
			status, ended = s, true
		}
	}
}
