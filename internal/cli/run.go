package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/cli/migrate"
	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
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
	flushLog      func()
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
	o.flushLog = flush
	urgent, err := sched.FromEnv(os.Getenv)
	if err != nil {
		return usageError{err}
	}
	if err := sched.Apply(urgent); err != nil {
		log.Warn("cannot set scheduling priority or lock memory", "error", err)
	}
	reportAborts(logStream(), inJournal())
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
	env := daemon.Linux(log)
	env.InPlace = inplace.Systemd{BeforeExit: o.flushLog}
	d, err := daemon.Start(ctx, g.settings(), env, hup)
	if ctx.Err() != nil && d == nil {
		return false, nil // asked to end before it could begin
	}
	if err != nil {
		return false, err
	}
	// "raftvip migrate" can pass keepalived's file to a running daemon.
	pidFile := func() string {
		if o.pidFile == "" && (systemd.Socket{}).Listens() {
			return migrate.InheritedPIDFile(os.DirFS("/"))
		}
		return o.pidFile
	}
	defer func() { removePID(pidFile()) }()
	if path := pidFile(); path != "" {
		// The daemon has its data directory to itself from here on, so that the file of one
		// that runs is never overwritten.
		if err := writePID(path); err != nil {
			log.Error("cannot write the PID file", "file", path, "error", err)
		}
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

// removePID leaves a file that another process has written since, as keepalived does in "migrate --undo".
func removePID(path string) {
	if text, err := os.ReadFile(path); err == nil && string(text) == fmt.Sprintln(os.Getpid()) {
		_ = os.Remove(path) // the next daemon replaces it
	}
}

// writePID replaces the file as a whole: whoever reads it meanwhile gets a number.
func writePID(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, fmt.Appendln(nil, os.Getpid()), 0o644)
}
