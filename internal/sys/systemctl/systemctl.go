// Package systemctl asks systemd about units, and changes them.
package systemctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// Booted reports whether systemd manages this machine (sd_booted(3)).
func Booted() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

// ShuttingDown reports whether systemd says that it is stopping the machine.
func ShuttingDown(ctx context.Context) bool {
	if !Booted() {
		return false
	}
	state, err := Run(ctx, "show", "--property=SystemState", "--value")
	return err == nil && state == "stopping"
}

// An invocation is the program that Run starts, with its variables.
type invocation struct {
	program string
	env     []string
}

type invocationKey struct{}

func presentInvocation() invocation {
	program, err := exec.LookPath("systemctl")
	if err != nil {
		program = "systemctl" // running it gives the error
	}
	return invocation{program, os.Environ()}
}

// KeepEnvironment returns a context in which Run has the present variables, even after the process has changed its own.
func KeepEnvironment(ctx context.Context) context.Context {
	return context.WithValue(ctx, invocationKey{}, presentInvocation())
}

// Run runs a systemctl command and returns its output.
func Run(ctx context.Context, args ...string) (string, error) {
	how, kept := ctx.Value(invocationKey{}).(invocation)
	if !kept {
		how = presentInvocation()
	}
	cmd := exec.CommandContext(ctx, how.program, args...)
	// Some versions report their exit status there, which systemd would log as a stranger's message.
	cmd.Env = slices.DeleteFunc(slices.Clone(how.env), func(v string) bool { return strings.HasPrefix(v, "NOTIFY_SOCKET=") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // ctx decides whether Ctrl-C ends it
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("systemctl %s: %w: %s", args[0], err, bytes.TrimSpace(exit.Stderr))
	}
	return strings.TrimSpace(string(out)), err
}
