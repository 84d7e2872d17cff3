package script

import (
	"errors"
	"os/exec"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// This file lets a command go on without the daemon that has started it.

// ErrLeave, as the cause with which the context of Run ends, leaves the command running. That needs Command.Outlives.
var ErrLeave = errors.New("the daemon waits no longer")

const leftRunning = "was left running when the daemon stopped"

// A Leftover identifies the process of such a command. Started tells it from a later one with its PID.
type Leftover struct {
	PID     int    `json:"pid"`
	Started uint64 `json:"started"`
}

// LeftoverOf returns nil if the process has ended.
func LeftoverOf(pid int) *Leftover {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	stat, err := p.Stat()
	if err != nil || stat.State == "Z" {
		return nil
	}
	return &Leftover{pid, stat.Starttime}
}

// Runs reports whether the process has not ended.
func (l Leftover) Runs() bool {
	now := LeftoverOf(l.PID)
	return now != nil && *now == l
}

// Kill ends the command's process group as a timeout does, unless the command has ended.
func (l Leftover) Kill() error {
	if !l.Runs() {
		return nil
	}
	err := syscall.Kill(-l.PID, syscall.SIGTERM)
	for began := time.Now(); err == nil && l.Runs() && time.Since(began) < KillGrace; {
		time.Sleep(serviceRetry)
	}
	if err == nil {
		err = syscall.Kill(-l.PID, syscall.SIGKILL)
	}
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

func setOutlives(cmd *exec.Cmd, outlives bool) {
	if outlives {
		cmd.SysProcAttr.Pdeathsig = 0
	}
}

func outlives(cmd *exec.Cmd) bool { return cmd.SysProcAttr.Pdeathsig == 0 }

// unless ends a wait early when left is closed. The process is still reaped for as long as this one lives.
func unless(left <-chan struct{}, wait waitFunc) waitFunc {
	return func() (syscall.WaitStatus, error) {
		var status syscall.WaitStatus
		ended := make(chan error, 1)
		go func() {
			var err error
			status, err = wait()
			ended <- err
		}()
		select {
		case err := <-ended:
			return status, err
		case <-left:
			return 0, ErrLeave
		}
	}
}

// leave returns when the command has started, and its output has a reader that outlives the daemon.
func (p *execProcess) leave() *Leftover {
	close(p.left)
	select {
	case <-p.end:
	case <-time.After(KillTimeout): // a file system hangs
	}
	return LeftoverOf(int(p.pid.Load()))
}
