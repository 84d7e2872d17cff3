package hook

import (
	"time"

	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// firstPause is the delay before retrying a command that did not complete. It doubles up to lastPause.
	firstPause = time.Second
	lastPause  = time.Minute
	// lastRoutedPause replaces lastPause for the commands that ask a provider, which may allow only 50 requests an hour.
	lastRoutedPause = 2 * time.Minute
)

// A pacing spaces the runs of one state's commands: retries, and the repetitions of a routed pair. The zero value waits for nothing.
type pacing struct {
	pause time.Duration
	ended time.Time // the last run
	// repeats means that the next run is a repetition, and failed that a run has failed since the last repetition.
	repeats, failed bool
}

// after returns the pacing after a run.
func (p pacing) after(now time.Time, complete, asksProvider bool) pacing {
	limit := lastPause
	if asksProvider {
		limit = lastRoutedPause
	}
	if !complete || p.repeats {
		p.pause = backoff.Next(p.pause, firstPause, limit)
	}
	p.ended, p.repeats, p.failed = now, false, p.failed || !complete
	return p
}

// left returns how long a repetition must still wait.
func (p pacing) left(now time.Time) time.Duration { return p.ended.Add(p.pause).Sub(now) }

// repeat returns the pacing of a repetition that begins. One that follows a quiet time starts a new series.
func (p pacing) repeat(now time.Time) pacing {
	if p.left(now) < -lastRoutedPause {
		return pacing{repeats: true}
	}
	return pacing{pause: p.pause, repeats: true}
}
