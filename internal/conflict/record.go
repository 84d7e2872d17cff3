package conflict

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// nextProbe returns the claimant whose probe is due first, and when. It returns nil if no machine needs one.
func (b *record) nextProbe() (next *conflict, due time.Duration) {
	for _, s := range b.seen {
		at := max(s.last, s.probedAt) + probeEvery
		if mayAnswer := s.member == "" && s.unanswered < maxUnanswered; mayAnswer && (next == nil || at < due) {
			next, due = s, at
		}
	}
	return next, due
}

func (s *conflict) noteProbe(now time.Duration) {
	s.probedAt, s.answerDue = now, true
	s.unanswered++
}

func (s *conflict) prolong(now time.Duration, at time.Time) {
	s.last, s.lastAt, s.unanswered = now, at, 0
}

// noteAnswer reports whether a claim is the answer to a probe. It then only prolongs the conflict: a defence would draw the clients back and forth.
func (b *record) noteAnswer(now time.Duration, at time.Time, by claimant) bool {
	s := b.seen[by]
	if s == nil || !s.answerDue || now-s.probedAt > answerWithin {
		return false
	}
	s.answerDue = false
	s.prolong(now, at)
	return true
}

// takeSuspect returns a claimant whose machine needs a test now, and records that test.
func (b *record) takeSuspect(now time.Duration) (_ conflict, found bool) {
	for _, s := range b.seen {
		isDue := s.retestAfter == 0 || s.last >= s.testedAt+s.retestAfter
		if s.member != "" || !isDue {
			continue
		}
		pause := backoff.Next(s.retestAfter, probeEvery, maxRetestAfter)
		for _, same := range b.seen {
			if same.mac == s.mac {
				same.testedAt, same.retestAfter = now, pause
			}
		}
		return *s, true
	}
	return conflict{}, false
}

// A claimant is one machine that claims one address which this node owns.
type claimant struct {
	addr netip.Addr
	mac  string
}

// A conflict summarises the claims of one claimant.
type conflict struct {
	claimant
	link, port     string
	member         string // node name, "" if the machine is not a member
	count          uint64
	first          time.Time // wall clock, for display only
	lastAt         time.Time
	last, loggedAt time.Duration
	// probedAt is the time of the last probe, or 0. unanswered counts the probes since the last claim.
	probedAt   time.Duration
	unanswered int
	// answerDue is set until the listener has heard the answer to that probe.
	answerDue bool
	// testedAt is when the machine was last tested for being the network. retestAfter is 0 before the first test.
	testedAt, retestAfter time.Duration
}

// A record remembers the machines that claim this node's addresses. It is pure.
type record struct {
	seen       map[claimant]*conflict
	total      uint64
	reported   []api.Conflict // the conflicts that other nodes were told at reportedAt
	reportedAt time.Duration
	// lines counts the log lines until linesEnd; the key is whether they are about members.
	lines    map[bool]int
	linesEnd time.Duration
	// network has the hardware addresses that answer for every address, the oldest first.
	network []string
}

// mayLog counts a log line, and reports whether it is within maxConflictLines.
func (b *record) mayLog(now time.Duration, member bool) bool {
	if now >= b.linesEnd {
		b.lines, b.linesEnd = map[bool]int{}, now+conflictLogEvery
	}
	b.lines[member]++
	return b.lines[member] <= maxConflictLines
}

// exhausted reports whether mayLog allows no further line for now.
func (b *record) exhausted(member bool) bool { return b.lines[member] >= maxConflictLines }

// note records a claim heard at now, which is at by the wall clock. member is the claimant's node
// name or "", and took is when this node became the owner. counts is false for a claim that a
// hand-over explains. logIt is true if the claim should be logged.
func (b *record) note(now, took time.Duration, at time.Time, by claimant, link, member string) (seen *conflict, counts, logIt bool) {
	followsHandOver := member != "" && now-took < handoverClaims
	if followsHandOver || slices.Contains(b.network, by.mac) {
		return nil, false, false
	}
	b.total++
	s := b.seen[by]
	if s == nil {
		if len(b.seen) >= maxConflicts {
			oldest := slices.MinFunc(slices.Collect(maps.Values(b.seen)), func(a, b *conflict) int { return cmp.Compare(a.last, b.last) })
			delete(b.seen, oldest.claimant)
		}
		if b.seen == nil {
			b.seen = make(map[claimant]*conflict)
		}
		s = &conflict{claimant: by, first: at}
		b.seen[by] = s
		logIt = true
	}
	logIt = (logIt || now-s.loggedAt >= conflictLogEvery || s.member != member) && b.mayLog(now, member != "")
	if logIt {
		s.loggedAt = now
	}
	s.link, s.member, s.last, s.lastAt, s.unanswered = link, member, now, at, 0
	s.count++
	return s, true, logIt
}

// recent returns the claims that still cause a warning: those of members first, then the newest.
func (b *record) recent(now time.Duration) []api.Conflict {
	var list []*conflict
	for _, s := range b.seen {
		if now-s.last < conflictShown {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b *conflict) int {
		if (a.member == "") != (b.member == "") {
			return cmp.Compare(b.member, a.member)
		}
		return cmp.Or(cmp.Compare(b.last, a.last), a.addr.Compare(b.addr), cmp.Compare(a.mac, b.mac))
	})
	var out []api.Conflict
	for _, s := range list[:min(len(list), maxReportedConflicts)] {
		out = append(out, api.Conflict{Addr: s.addr, MAC: s.mac, Link: s.link, Port: s.port, Member: s.member, Count: s.count, First: s.first, Last: s.lastAt})
	}
	return out
}

// reports returns the claims to report to other nodes. The result changes at most once per
// conflictReportPeriod.
func (b *record) toReport(now time.Duration) []api.Conflict {
	if b.reportedAt == 0 || now-b.reportedAt >= conflictReportPeriod {
		b.reported, b.reportedAt = b.recent(now), now
	}
	return b.reported
}
