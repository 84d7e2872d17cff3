package lease

import (
	"maps"
	"slices"
	"time"
)

// Margin is the ratio of the lease length to the promise length. The remainder covers differences
// in clock rate: ntpd slews a clock by at most 500 ppm and chrony by about 8 percent by default, so
// two nodes can differ by that much.
//
// Scheduling delays need no margin, because a request is timestamped before it is sent and the end
// of the lease is enforced per packet. Without a guard, however, a user-space timer ends ownership,
// and the remainder is how late that timer may fire.
const Margin = 0.9

// Length returns the lease length that a promise of the given length supports.
func Length(promise time.Duration) time.Duration {
	return time.Duration(float64(promise) * Margin)
}

// Acks is a leader's record of its voters' acknowledgements, from which it computes the end of
// its lease. The zero Acks is ready to use and grants no lease. It is not safe for concurrent
// use.
type Acks struct {
	// term is the term of the acknowledgements.
	term uint64
	// newest holds the newest acknowledgement of each voter.
	newest map[string]ack
	// releasedVoters were released in this term and have not renewed their promise since.
	releasedVoters map[string]bool
	// revoked is the newest revoked term. No acknowledgement up to that term counts again.
	revoked uint64
	// released is set from Release until Renewed. The current term has no lease meanwhile.
	released bool
	// releases counts the calls of Release.
	releases uint64
}

// An ack is the newest request that one voter has acknowledged.
type ack struct {
	// sent is when the leader sent the request.
	sent time.Duration
	// lasts is how long after sent the voter's promise supports a lease. It covers the latest end
	// of all requests that the voter has acknowledged.
	lasts time.Duration
}

// Acknowledge records that voter acknowledged, in term, a request that was sent at sent, and that
// its promise supports a lease of the given length. It reports whether the acknowledgement counts.
// A newer term starts an empty record. An acknowledgement from an older or revoked term is dropped.
//
// Each acknowledgement has its own length. A voter that learns of a longer promise length applies
// it only to later requests. A voter that learns of a shorter one keeps the promise that is
// running.
func (l *Acks) Acknowledge(term uint64, voter string, sent, length time.Duration) bool {
	if term <= l.revoked || term < l.term {
		return false
	}
	if term > l.term {
		l.term = term
		l.newest = make(map[string]ack)
		l.releasedVoters = nil
		l.released = false
	}
	if l.releasedVoters[voter] {
		return false
	}
	old, ok := l.newest[voter]
	if ok && sent <= old.sent {
		return false
	}
	if ok {
		length = max(length, old.sent+old.lasts-sent)
	}
	l.newest[voter] = ack{sent, length}
	return true
}

// Shorten limits the lease that each recorded acknowledgement supports to length. The leader calls
// it when it has assumed longer promises than the voters made.
func (l *Acks) Shorten(length time.Duration) {
	for voter, e := range l.newest {
		l.newest[voter] = ack{e.sent, min(e.lasts, length)}
	}
}

// Until returns the end of the lease in term: the latest instant that a majority of voters
// supports. If self is a voter, it counts as having acknowledged at now, for length. Zero means no
// lease.
func (l *Acks) Until(term uint64, now time.Duration, self string, voters []string, length time.Duration) time.Duration {
	if term <= l.revoked || len(voters) == 0 {
		return 0
	}
	if term == l.term && l.released {
		return 0
	}
	if term != l.term && len(voters) > 1 {
		return 0
	}
	ends := make([]time.Duration, 0, 8)
	for _, v := range voters {
		if v == self {
			ends = append(ends, now+length)
		} else if e, ok := l.newest[v]; ok && term == l.term {
			ends = append(ends, min(e.sent, now)+e.lasts)
		}
	}
	majority := len(voters)/2 + 1
	if len(ends) < majority {
		return 0
	}
	slices.Sort(ends)
	return ends[len(ends)-majority]
}

// Revoke permanently ends the lease of term and of all older terms. Late replies cannot revive it.
func (l *Acks) Revoke(term uint64) {
	if term > l.revoked {
		l.revoked = term
	}
}

// Release gives up the lease of term and returns the sequence number of this release.
// Acknowledgements from the given voters do not count until they renew their promise (see Renewed).
// The leader must call Release before it sends the release to any voter, and must send it to these
// voters only.
func (l *Acks) Release(term uint64, voters []string) (seq uint64) {
	if term < l.term {
		return 0
	}
	if term > l.term {
		l.term = term
		l.newest = make(map[string]ack)
	}
	l.released = true
	l.releases++
	l.releasedVoters = make(map[string]bool, len(voters))
	for _, v := range voters {
		l.releasedVoters[v] = true
	}
	clear(l.newest)
	return l.releases
}

// Renewed records a renewed promise: voter has confirmed, in reply to a request sent at sent, that
// release seq of term is withdrawn. The reply supports a lease of the given length, like any other
// acknowledgement. Renewed reports whether the reply counts. A reply about an earlier release does
// not.
func (l *Acks) Renewed(term, seq uint64, voter string, sent, length time.Duration) bool {
	if term != l.term || term <= l.revoked || seq != l.releases || !l.releasedVoters[voter] {
		return false
	}
	delete(l.releasedVoters, voter)
	l.released = false
	l.newest[voter] = ack{sent, length}
	return true
}

// Withdraw lets term have a lease again after a release, from voters that were not released. The
// released voters still do not count until Renewed.
func (l *Acks) Withdraw(term uint64) {
	if term == l.term {
		l.released = false
	}
}

// AwaitingRenewal returns the released voters of term that have not renewed their promise, sorted, and the
// sequence number of that release.
func (l *Acks) AwaitingRenewal(term uint64) (seq uint64, voters []string) {
	if term != l.term || term <= l.revoked {
		return 0, nil
	}
	return l.releases, slices.Sorted(maps.Keys(l.releasedVoters))
}

// Released reports whether the lease of term was released and the release was not withdrawn.
func (l *Acks) Released(term uint64) bool { return term == l.term && l.released }

// Newest returns the send time of the newest request that voter has acknowledged in term.
func (l *Acks) Newest(term uint64, voter string) (time.Duration, bool) {
	if term != l.term {
		return 0, false
	}
	e, ok := l.newest[voter]
	return e.sent, ok
}
