package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/raftvip/raftvip/internal/monitor/logid"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
)

// flushTimeout is how long an exiting daemon waits for the reader of its log.
const flushTimeout = 2 * time.Second

// startLog starts a daemon's log on standard error. Neither the logger nor stderr ever blocks. The
// daemon calls flush before it exits.
func startLog(level, format string) (log *slog.Logger, stderr io.Writer, flush func(), err error) {
	queue := logqueue.New(os.Stderr)
	if log, err = newLogger(queue, inJournal(), level, format); err != nil {
		return nil, nil, nil, err
	}
	slog.SetDefault(log) // what libraries print, such as net/http, is logged too
	stop := queue.Start(func(dropped int) {
		log.Warn("log lines were dropped, because standard error was not read in time", "lines", dropped)
	})
	return log, queue, func() { stop(flushTimeout) }, nil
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
