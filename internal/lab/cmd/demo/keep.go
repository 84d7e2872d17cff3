package main

import (
	"context"
	"fmt"
	"os"
	"syscall"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// keeping reports whether the cluster stays after the show. The show's process then outlives make and the terminal.
func keeping() bool { return os.Getenv("KEEP") != "" && os.Getenv("KEEP") != "0" }

// keeperPipe is the show's end of the pipe on which it says that the cluster stays.
const keeperPipe = 3

// runShow starts the show's process, and returns when that has ended or keeps the cluster.
func runShow(ctx context.Context, program *os.File) int {
	over, theirs, err := os.Pipe()
	if err != nil {
		return failed(err, "")
	}
	cmd := isolated(asShow)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = program, os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{theirs}
	if err := cmd.Start(); err != nil {
		return failed(err, "")
	}
	theirs.Close()
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
	defer stop()
	if n, _ := over.Read(make([]byte, 1)); n > 0 {
		return 0
	}
	if err := cmd.Wait(); err != nil && cmd.ProcessState.ExitCode() < 0 { // otherwise the show has said why
		return failed(err, "")
	}
	return cmd.ProcessState.ExitCode()
}

// keep says how to look around, lets the terminal go and stays until it is told to
// end.
func keep(ctx context.Context, c *e2e.Cluster) {
	say("\nThe cluster is up. Open a shell in its mount namespace:\n\n   sudo nsenter --mount --target %d", os.Getpid())
	say("\nLook around there:\n")
	for _, n := range c.Nodes {
		say("   %s", n.CommandLine("status"))
	}
	say("   ip netns exec %s ping %v", c.Lab.Client(0).Namespace(), c.Lab.VIP4(100))
	say("\nKill an owner, freeze it (kill -STOP), cut its link:\n")
	for _, n := range c.Nodes {
		say("   kill -9 %-8d ip netns exec %s ip link set %v down", n.Daemon().Pid(), n.Host.Namespace(), netlab.Front)
	}
	say("\nRemove it all:\n\n   kill %d; exit", os.Getpid())
	if null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0); err == nil {
		_ = syscall.Dup3(int(null.Fd()), 1, 0)
		_ = syscall.Dup3(int(null.Fd()), 2, 0)
		null.Close()
	}
	pipe := os.NewFile(keeperPipe, "pipe")
	_, _ = fmt.Fprintln(pipe, "over")
	pipe.Close()
	<-ctx.Done()
}
