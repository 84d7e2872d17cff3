package systemd

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// longestPause is the longest delay between a failure of the service and its next start.
	longestPause = time.Minute
	failuresFile = "failures"
)

// Pause delays the daemon's exit after an error that will recur at the next start. The unit
// restarts the daemon for ever, because the cluster needs its voters, and systemd has restart
// backoff (RestartSteps=) only from version 254. The delay doubles with each consecutive failure.
// The first failure has no delay, so that the operator who started the daemon sees it at once.
func Pause(ctx context.Context, log *slog.Logger) {
	file := failures()
	if file == "" {
		return
	}
	b, _ := os.ReadFile(file) // none: it is the first
	n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	if err := os.WriteFile(file, []byte(strconv.Itoa(n+1)), 0o600); err != nil {
		log.Warn("cannot count failures", "error", err)
	}
	pause := pauseAfter(n)
	if pause == 0 {
		return
	}
	log.Info("exiting; systemd will restart the daemon", "in", pause)
	end := time.After(pause)
	feed := time.NewTicker(time.Second) // it may have said before that it runs
	defer feed.Stop()
	for {
		select {
		case <-feed.C:
			Socket{}.Alive()
		case <-end:
			return
		case <-ctx.Done():
			return
		}
	}
}

// pauseAfter returns the delay for the given number of earlier consecutive failures.
func pauseAfter(failures int) time.Duration {
	if failures == 0 {
		return 0
	}
	return backoff.Nth(failures+1, time.Second, longestPause)
}

// forgetFailures is called when the daemon works.
func forgetFailures() {
	if file := failures(); file != "" {
		_ = os.Remove(file) // there may be none
	}
}

// failures returns the path of the failure counter, which survives a restart of the service. It
// returns "" if no service manager restarts the daemon.
func failures() string {
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" && listens() {
		return filepath.Join(dir, failuresFile)
	}
	return ""
}
