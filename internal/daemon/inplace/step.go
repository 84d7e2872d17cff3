package inplace

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

const (
	// Timeout is the heartbeat timeout during a restart. LeastLease is the part of its lease that the next process needs.
	Timeout, LeastLease = 5 * time.Second, 4 * time.Second
	// Patience is how long an owner waits for an obstacle to pass, such as a standby that restarts too.
	Patience = 3 * time.Second
	// Longest limits the preparation. The timeout may first have to fall after an earlier restart, and with several
	// groups each change takes a whole timeout. Another owner may go first.
	Longest = 25 * time.Second
	// othersRenew is the time in which other leaders learn of the long timeout, and renew their leases with it.
	othersRenew = 500 * time.Millisecond
	// reportLasts is the age up to which a report shows that a member is well.
	reportLasts = 3 * time.Second
)

// A Member is another node of the cluster.
type Member struct {
	Name string
	// GoesFirst means that this node lets the member restart first, if both want to.
	GoesFirst bool
	// Replied and Reported are when it last acknowledged a heartbeat of this node and sent a report, or 0.
	Replied, Reported time.Duration
	// The other fields are from that report. Applied is a version of the replicated state.
	Restarting, Stopping, CannotWrite bool
	Applied                           uint64
}

// Restarts reports whether the member restarts in place, and its lease may still run. It needs this node's vote then.
func (m Member) Restarts(now time.Duration) bool { return m.Restarting && now-m.Reported < Timeout }

// A Preparation is an owner's progress towards a restart in place.
type Preparation struct {
	began   time.Duration
	version uint64
	// clearAt is when no obstacle was last seen.
	clearAt time.Duration
	// announcedAt is when Announces was last set.
	announcedAt time.Duration
	// shortAt is when the leaders were last seen to count on less than Timeout.
	shortAt time.Duration
	// Announces means that the node's report must say that it restarts, and Raises that it must ask for Timeout.
	Announces, Raises bool
}

// Prepare begins a Preparation. version is that of the replicated state.
func Prepare(now time.Duration, version uint64) Preparation {
	return Preparation{began: now, version: version, clearAt: now, shortAt: now}
}

// Facts are the input of Step.
type Facts struct {
	// Busy says what this node must finish first, or is "".
	Busy    string
	Members []Member
	// Promise is the heartbeat timeout by which the voters promise. Counted is that on which leaders count.
	Promise, Counted time.Duration
	// OthersLead means that this node does not lead every group.
	OthersLead bool
}

// Step returns the next state, and whether the process may leave its leases now. An error ends the preparation.
func (p Preparation) Step(now time.Duration, f Facts) (_ Preparation, ready bool, _ error) {
	if now-p.began > Longest {
		return p, false, errors.New("the other nodes have not granted a longer lease")
	}
	if f.Counted < Timeout {
		p.shortAt = now
	}
	// Two owners that exit together could not elect each other.
	restarts := func(m Member) bool { return m.Restarts(now) }
	if slices.ContainsFunc(f.Members, restarts) {
		p.Announces = p.Announces && !slices.ContainsFunc(f.Members, func(m Member) bool { return restarts(m) && m.GoesFirst })
		p.Raises, p.clearAt = true, now
		return p, false, nil
	}
	obstacle := ""
	for _, m := range f.Members {
		obstacle = cmp.Or(obstacle, p.obstacleOf(now, m, f.Promise))
	}
	obstacle = cmp.Or(obstacle, f.Busy)
	patience := Patience
	if f.Promise >= Timeout { // a lease from the LAN, which bridges a standby's restart, then lasts that long
		patience += Timeout
	}
	if obstacle != "" && now-p.clearAt > patience {
		return p, false, errors.New(obstacle)
	}
	if obstacle != "" {
		return p, false, nil
	}
	if !p.Announces {
		p.announcedAt = now
	}
	p.Announces, p.Raises, p.clearAt = true, true, now
	// A member gets this node's report in reply to its own, and then delays its stop.
	uninformed := func(m Member) bool { return m.Reported <= p.announcedAt }
	// In a pair, the peer cannot renew a lease once this process has gone.
	allLong := f.Counted >= Timeout && (!f.OthersLead || now-p.shortAt > othersRenew)
	return p, allLong && !slices.ContainsFunc(f.Members, uninformed), nil
}

// obstacleOf says why a change of the timeout could not end with this member. It would slow every failover until then.
func (p Preparation) obstacleOf(now time.Duration, m Member, promise time.Duration) string {
	repliesLately := m.Replied >= p.began && now-m.Replied <= promise
	switch {
	case m.Stopping:
		return m.Name + " is stopping"
	case !repliesLately, m.Reported == 0, now-m.Reported > reportLasts:
		return m.Name + " does not respond"
	case m.CannotWrite:
		return m.Name + " cannot write its data directory"
	case m.Applied < p.version && promise < Timeout: // under a long timeout, a member reports a version only when the long leases have ended
		return m.Name + " does not apply the cluster's changes"
	}
	return ""
}
