package vrrp

import "time"

// loopAfter is how long after its first failure a service must still crash to count as looping. Every script that is awaited has noticed by then.
const loopAfter = slowestNotice

// A servicePhase says how far a service has recovered.
type servicePhase int

const (
	settled servicePhase = iota
	down
	// restarted means that the service runs again, but is still new.
	restarted
)

// A downtime follows a service from its first failure until it has settled, so that a restart does not begin a wait anew.
type downtime struct {
	phase servicePhase
	// first and last are when the service went down.
	first, last time.Duration
	// crashed is the last of those times that was a crash. An operator's restarts are no loop.
	crashed time.Duration
	// earlier is the sum of the failures before the last one.
	earlier time.Duration
	// noticed means that a weighted check has failed meanwhile. It then needs no help with a crash loop.
	noticed bool
}

func (t downtime) step(now time.Duration, s Services, weighted weightedChecks) downtime {
	switch {
	case s.Down && t.phase == settled:
		t.phase, t.first, t.last = down, now, now
	case s.Down && t.phase == restarted:
		t.phase, t.last = down, now
	case !s.Down && !s.New:
		return downtime{last: t.last}
	case !s.Down && t.phase == down:
		t.phase, t.earlier = restarted, t.earlier+now-t.last
	}
	if s.Crashed {
		t.crashed = t.last
	}
	t.noticed = t.noticed || weighted.failing
	return t
}

// forget drops the failures before now.
func (t downtime) forget(now time.Duration) downtime {
	t.first, t.earlier = now, 0
	return t
}

// exceeds reports whether the present failure has lasted for wait, and the weighted checks have had their time to notice.
func (t downtime) exceeds(now, wait, notice time.Duration) bool {
	if !t.noticed {
		notice -= t.earlier
	}
	return t.phase == down && now-t.last >= max(wait, notice)
}

// loops reports whether the service keeps crashing. Each crash alone may be too short for a peer to preempt.
func (t downtime) loops() bool {
	return t.phase != settled && !t.noticed && t.crashed-t.first >= loopAfter
}
