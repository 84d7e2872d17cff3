package schedule

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// firstPreflightPause is the delay after the first failed preflight check.
const firstPreflightPause = 5 * time.Second

// A preflight has the checks of whether this node could announce the addresses. With the zero value, a check is due.
//
// A node starts fit. A failed check makes it unfit, unless the check was throttled. Only a successful check makes it fit again.
//
// Invariants:
//   - unfit implies that failed is not 0.
//   - A Tick sends no check while open is set. CheckNow always sends one, and the first Reply clears open.
type preflight struct {
	open   bool
	at     time.Duration
	failed int // times in a row
	// unfit means that the last check that was not throttled has failed.
	unfit bool
	// ended and err describe the last check.
	ended time.Time
	err   message.Error
}

func (s *State) sendPreflight() Request {
	s.preflight.open = true
	return s.request(ForPreflight, message.Preflight)
}

func (s *State) preflightReplied(now time.Duration, r Reply) {
	p := preflight{ended: r.Clock}
	if !r.OK {
		p.failed, p.err = s.preflight.failed+1, *r.Error
		p.unfit = s.preflight.unfit || p.err.Class != message.Throttled
	}
	p.at = now + p.pause(r, s.settings.Timing)
	s.preflight = p
}

func (p preflight) pause(r Reply, t Timing) time.Duration {
	pause := t.Preflight
	if !r.OK {
		pause = max(backoff.Nth(p.failed, firstPreflightPause, t.Preflight), r.retryAfter())
	}
	pause += r.jitter(pause)
	// A standby that seems unfit gets no group, so it must notice the provider's recovery as soon as an owner.
	if mayRecover := p.unfit && p.err.Class != message.Config; mayRecover {
		return min(pause, t.longestPause(r))
	}
	return pause
}
