package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/monitor/logid"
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

// newLogger writes to w, which is the journal or not. The journal knows the time, and
// gets each line's priority.
func newLogger(w io.Writer, journal bool, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, usageError{fmt.Errorf("log level %q: must be debug, info, warn or error", level)}
	}
	o := &slog.HandlerOptions{Level: l}
	o.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
		switch {
		case len(groups) > 0:
		case journal && a.Key == slog.TimeKey:
			return slog.Attr{}
		case a.Key == slog.LevelKey && priorityOf(a.Value.Any().(slog.Level)) == priorityNotice:
			a.Value = slog.StringValue("NOTICE")
		}
		return a
	}
	var handler func(io.Writer) slog.Handler
	switch format {
	case "text":
		handler = func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, o) }
	case "json":
		handler = func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, o) }
	default:
		return nil, usageError{fmt.Errorf("log format %q: must be text or json", format)}
	}
	if journal {
		return slog.New(logid.Handler(newJournalHandler(w, handler))), nil
	}
	return slog.New(logid.Handler(handler(w))), nil
}

func runDaemon(g *globals, o runOptions) error {
	if code, ok, err := runAsInit(); err != nil {
		return err
	} else if ok {
		return quietError{code}
	}
	log, err := newLogger(os.Stderr, inJournal(), o.level, o.format)
	if err != nil {
		return err
	}
	slog.SetDefault(log) // what libraries print, such as net/http, is logged too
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
				report(err) // now, and not after the pause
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
	d, err := daemon.Start(ctx, g.settings(), log, hup)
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
				_, err := d.Reload(bounded, false)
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
