package schedule

import (
	"math"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// firstPause is the delay before the first retry. It doubles up to lastPause, or up to
	// longPause if a retry is unlikely to help.
	firstPause = time.Second
	lastPause  = 30 * time.Second
	longPause  = 5 * time.Minute
	// throttledPause is the delay before the first retry after rate limiting.
	throttledPause = 5 * time.Second

	never time.Duration = math.MaxInt64
)

// observePauses are the delays between the first observe requests, which come 1, 3 and 10 s after a
// move. Networks report changes late, and a delayed request of another node may take the addresses
// back.
var observePauses = [...]time.Duration{time.Second, 2 * time.Second, 7 * time.Second}

// jitter returns up to a tenth of a pause.
func (r Reply) jitter(pause time.Duration) time.Duration {
	return time.Duration(r.Jitter * float64(pause/10))
}

func (r Reply) retryAfter() time.Duration {
	return time.Duration(r.Error.RetryAfterMS) * time.Millisecond
}

// retryPause returns the delay after the nth failed attempt.
func (t Timing) retryPause(r Reply, n int) time.Duration {
	return min(r.backoff(n), t.longestPause(r))
}

// rereadPause returns the delay after a failed read. A failure must not make routine reads more frequent.
func (t Timing) rereadPause(r Reply, routine time.Duration) time.Duration {
	return min(max(r.backoff(1), routine), t.longestReadPause(r))
}

func (r Reply) backoff(n int) time.Duration {
	first, last := firstPause, lastPause
	switch class := r.Error.Class; {
	case class == message.Throttled:
		first, last = throttledPause, longPause
	case class.Lasting():
		first, last = lastPause, longPause
	}
	return max(backoff.Nth(n, first, last), r.retryAfter())
}

// longestPause applies Timing.Retry to a failed request.
func (t Timing) longestPause(r Reply) time.Duration {
	if t.Retry == 0 {
		return never
	}
	return max(t.Retry-r.Took, firstPause, r.retryAfter())
}

func (t Timing) longestReadPause(r Reply) time.Duration {
	return max(t.longestPause(r), t.Verify-r.Took)
}
