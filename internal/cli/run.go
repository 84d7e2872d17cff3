package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/server/audit"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/sys/sched"
	"github.com/raftvip/raftvip/internal/sys/systemd"
)

func runCommand(g *globals) *cobra.Command {
	var o runOptions
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon in the foreground",
		Long: `Run the daemon in the foreground. On SIGTERM or SIGINT it releases the addresses, hands
over to another node and exits. On SIGHUP it reloads the configuration. On SIGUSR1 and
SIGUSR2 it writes /tmp/keepalived.data and /tmp/keepalived.stats, as keepalived does.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return runDaemon(g, o) },
	}
	c.Flags().StringVar(&o.level, "log-level", "info", "debug, info, warn or error")
	c.Flags().StringVar(&o.format, "log-format", "text", "text or json")
	c.Flags().StringVar(&o.pidFile, "pid-file", "", "write the process ID to `FILE`, and remove the file on exit")
	return c
}

// runOptions are how the daemon runs, as far as flags say it.
type runOptions struct {
	level, format string // of the log
	pidFile       string // "" for none
}

func runDaemon(g *globals, o runOptions) error {
	if code, ok, err := runAsInit(); err != nil {
		return err
	} else if ok {
		return quietError{code}
	}
	log, stderr, flush, err := startLog(o.level, o.format)
	if err != nil {
		return err
	}
	defer flush()
	urgent, err := sched.FromEnv(os.Getenv)
	if err != nil {
		return usageError{err}
	}
	if err := sched.Apply(urgent); err != nil {
		log.Warn("cannot set scheduling priority or lock memory", "error", err)
	}
	reportAborts(os.Stderr, inJournal())
	// Signals count from now on: a SIGTERM during start must not leave anything.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, signalJSON)
	defer signal.Stop(hup)

	for {
		again, err := runOnce(ctx, g, o, log, hup)
		if !again || ctx.Err() != nil {
			if err != nil && ctx.Err() == nil {
				printError(stderr, inJournal(), err) // now, and not after the pause
				systemd.Pause(ctx, log)
				return quietError{exitCode(err)}
			}
			return err
		}
		if err != nil {
			log.Error("error while restarting the daemon", "error", err)
		}
	}
}

// runOnce runs a daemon to its end; again tells that another one is to go on.
func runOnce(ctx context.Context, g *globals, o runOptions, log *slog.Logger, hup <-chan os.Signal) (again bool, err error) {
	d, err := daemon.Start(ctx, g.settings(), daemon.Linux(log), hup)
	if ctx.Err() != nil && d == nil {
		return false, nil // asked to end before it could begin
	}
	if err != nil {
		return false, err
	}
	if o.pidFile != "" {
		// The daemon has its data directory to itself from here on, so that the file of one
		// that runs is never overwritten.
		if err := writePID(o.pidFile); err != nil {
			log.Error("cannot write the PID file", "file", o.pidFile, "error", err)
		}
		defer os.Remove(o.pidFile)
	}
	reloads, stopReloads := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case s := <-hup:
				if s != syscall.SIGHUP {
					dump(d, s, log)
					continue
				}
				bounded, cancel := context.WithTimeout(reloads, 30*time.Second)
				_, err := d.Reload(bounded, api.ReloadRequest{})
				audit.Record(log, "reload", err, "signal", "SIGHUP")
				cancel()
			case <-reloads.Done():
				return
			}
		}
	}()
	err = d.Run(ctx, func() { log.Info("ready") })
	stopReloads()
	<-done
	return d.Again(), err
}

// writePID replaces the file as a whole: whoever reads it meanwhile gets a number.
func writePID(path string) error {
	return atomicfile.Write(path, fmt.Appendln(nil, os.Getpid()), 0o644)
}

// serveScriptsCommand is what raftvip-scripts.service runs.
func serveScriptsCommand() *cobra.Command {
	return &cobra.Command{
		Use: "serve-scripts SOCKET", Short: "Run scripts on behalf of a sandboxed daemon", Args: cobra.ExactArgs(1), Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
			defer stop()
			// "killall -HUP raftvip" means the daemon. The signal is caught rather than ignored,
			// which scripts would inherit.
			_, stopHangups := signal.NotifyContext(ctx, syscall.SIGHUP)
			defer stopHangups()
			return script.ServeScripts(ctx, args[0], systemd.Socket{}.Ready)
		},
	}
}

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

const (
	// abortLines bounds a report, and stackLines what it has of each stack.
	abortLines = 80
	stackLines = 12
)

// reportAborts has SIGABRT, which is what systemd's watchdog sends to a daemon whose ownership
// loops hang, end the process with a report that can be read. The runtime's own has a stack for
// each goroutine, some 1500 lines.
func reportAborts(w io.Writer, journal bool) {
	aborts := make(chan os.Signal, 1)
	signal.Notify(aborts, syscall.SIGABRT)
	go func() {
		<-aborts
		var all bytes.Buffer
		_ = pprof.Lookup("goroutine").WriteTo(&all, 1) // a buffer takes everything
		text := []byte(abortReport(all.String()))
		if journal {
			text = prioritized(priorityError, text)
		}
		exit := func() { os.Exit(128 + int(syscall.SIGABRT)) }
		time.AfterFunc(flushTimeout, exit) // the reader of the log may hang
		_, _ = w.Write(text)
		exit()
	}()
}

// abortReport is the part of a goroutine profile, in which equal stacks are one, that tells
// what hangs: the ownership loops first, then the rest of this program.
func abortReport(profile string) string {
	stacks := strings.Split(strings.TrimSpace(profile), "\n\n")
	rank := func(stack string) int {
		switch {
		case strings.Contains(stack, "internal/owner.(*Owner)"):
			return 0
		case strings.Contains(stack, "raftvip/internal/"):
			return 1
		case strings.Contains(stack, "raftvip/"):
			return 2
		}
		return 3
	}
	slices.SortStableFunc(stacks, func(a, b string) int { return rank(a) - rank(b) })
	lines := []string{"aborted by SIGABRT, which systemd's watchdog sends when an ownership loop hangs. Goroutine stacks follow, ownership loops first:"}
	for _, stack := range stacks {
		of := strings.Split(stack, "\n")
		if len(of) > stackLines {
			of = append(of[:stackLines], "#\t...")
		}
		if len(lines)+len(of) >= abortLines {
			lines = append(lines, "further stacks omitted")
			break
		}
		lines = append(lines, of...)
	}
	return strings.Join(lines, "\n") + "\n"
}
