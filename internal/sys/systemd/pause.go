package systemd

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	// longestPause is the longest between the end of a service that fails and its next start.
	longestPause = time.Minute
	failuresFile = "failures"
)

// Pause is called when the daemon is about to end with an error that will be there again at
// its next start. The unit has it started again for ever, as a voter is missed, and not every
// systemd can do that at growing intervals (RestartSteps= is of 254). So the process stays for
// a while, twice as long with each failure in a row; not at the first, of which who has
// started it is told at once.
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
			Alive()
		case <-end:
			return
		case <-ctx.Done():
			return
		}
	}
}

// pauseAfter is the pause after so many failures in a row before this one.
func pauseAfter(failures int) time.Duration {
	if failures == 0 {
		return 0
	}
	return min(time.Second<<min(failures, 10), longestPause)
}

// forgetFailures is called when the daemon works.
func forgetFailures() {
	if file := failures(); file != "" {
		_ = os.Remove(file) // there may be none
	}
}

// failures is the file that outlives a restart of the service, or "" where no service manager
// restarts anything.
func failures() string {
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" && Listens() {
		return filepath.Join(dir, failuresFile)
	}
	return ""
}
