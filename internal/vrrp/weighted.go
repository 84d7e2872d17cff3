package vrrp

import (
	"time"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
)

// weightedChecks describes the trackers of an instance that have a weight. They go before a demotion.
type weightedChecks struct {
	// failing means that one of them is in its worse state.
	failing bool
	// notice is the time that they may need to see a dead service. It is 0 without a script or process.
	notice time.Duration
}

func weightedChecksOf(c *config.Config, r check.Report, instance string) (w weightedChecks) {
	for _, in := range r.Instances {
		if in.Name != instance {
			continue
		}
		w.failing = in.Degraded
		for _, t := range in.Terms {
			if t.Weight != 0 {
				w.notice = max(w.notice, timeToNotice(c, t))
			}
		}
	}
	return w
}

func timeToNotice(c *config.Config, t check.Term) time.Duration {
	for _, s := range c.Scripts {
		if t.Kind == check.KindScript && s.Name == t.Name {
			return max(restartWithin, s.Interval*time.Duration(s.Fall)+s.Timeout)
		}
	}
	for _, p := range c.Processes {
		if t.Kind == check.KindProcess && p.Name == t.Name {
			return restartWithin + p.TerminateDelay
		}
	}
	return 0
}
