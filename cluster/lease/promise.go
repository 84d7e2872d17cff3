package lease

import "time"

// A Promise is a voter's commitment to its leader. For the promise length after it last heard from
// that leader, the voter helps no other node to become leader and does not campaign. It is not safe
// for concurrent use.
type Promise struct {
	length     time.Duration
	holder     string
	term       uint64
	until      time.Duration
	elected    bool    // the holder got this voter's vote, but is not yet known to lead
	released   release // the newest release received
	withdrawn  release // the newest release withdrawn
	releasedBy string  // the leader that sent the release
}

// A release is identified by its term and by the sequence number that the leader gave it.
type release struct {
	term, seq uint64
}

func (r release) before(o release) bool {
	return r.term < o.term || r.term == o.term && r.seq < o.seq
}

// NewPromise returns the promise of a voter whose process started at start and whose newest term is
// term. A restarted voter has forgotten its last leader, so for one promise length it helps no
// candidate at all.
func NewPromise(start, length time.Duration, term uint64) Promise {
	return Promise{length: length, until: start + length, term: term}
}

// Lapse ends the promise that follows a restart. The caller must know that the last process had promised nothing.
func (p *Promise) Lapse() { p.until = 0 }

// SetLength changes the length of future promises. It never shortens a running promise.
func (p *Promise) SetLength(length time.Duration) { p.length = length }

// Length returns the length of future promises.
func (p *Promise) Length() time.Duration { return p.length }

// Heard records a message from the leader of term at now, which renews the promise. It must be
// called before the leader can get a reply. A leader gets no promise if a newer term is known, or
// if it has released its term.
func (p *Promise) Heard(now time.Duration, term uint64, leader string) {
	if term < p.term || term <= p.released.term {
		return
	}
	if term == p.term && p.holder != "" && p.holder != leader && !p.elected {
		return // a term has one leader, so another sender gets no promise
	}
	p.term, p.holder, p.elected = term, leader, false
	p.until = max(p.until, now+p.length)
}

// Voted records this voter's vote for candidate in term at now. It must be called before the vote
// is sent, and the caller must have checked that no promise is running. It reports whether the vote
// starts a promise, as a message from a leader would.
//
// A candidate that wins may then count on this voter from the moment it requested the vote. If the
// candidate loses, the promise expires, or passes to the leader of that term when that leader is
// heard.
func (p *Promise) Voted(now time.Duration, term uint64, candidate string) bool {
	if term <= p.term || term <= p.released.term || p.until > now {
		return false
	}
	p.term, p.holder, p.elected = term, candidate, true
	p.until = now + p.length
	return true
}

// IsLeader reports whether leader is authorized to release the lease of term and to withdraw that
// release: this voter follows it in that term, or was released by it. Any other sender is not the
// leader, or is a leader that this voter has not heard from yet.
func (p *Promise) IsLeader(term uint64, leader string) bool {
	if leader == "" {
		return false
	}
	return p.term == term && p.holder == leader || p.released.term == term && p.releasedBy == leader
}

// Release records that the leader of term has given up its lease and stopped serving, in its
// release number seq. It ends the promise. Messages can be reordered, so the release is ignored if
// this voter knows a newer term, or if this release was already withdrawn.
//
// A release also ends the promise that follows a restart. The voter knows that it promised nothing
// in a newer term, and the leader of term was elected only after all older leases had ended.
func (p *Promise) Release(term, seq uint64) {
	r := release{term, seq}
	if term < p.term || !p.withdrawn.before(r) {
		return
	}
	if p.released.before(r) {
		p.released = r
	}
	if p.holder != "" {
		p.releasedBy = p.holder
	}
	p.until = 0
	p.holder, p.elected = "", false
}

// Renew renews the promise to leader, which withdraws release seq of term and all earlier
// releases. newest is the newest term that this voter has voted in or heard of. Renew returns
// false if this voter has since helped a later term or received a later release. If it returns
// true, the promise is running.
func (p *Promise) Renew(now time.Duration, term, seq, newest uint64, leader string) bool {
	r := release{term, seq}
	if newest > term || p.term > term || r.before(p.released) {
		return false
	}
	if p.withdrawn.before(r) {
		p.withdrawn = r
	}
	if p.released.term == term {
		p.released = release{}
	}
	p.Heard(now, term, leader)
	return p.holder == leader && p.term == term
}

// Remaining returns the remaining promise time, during which this voter must not help candidate. Zero
// or less means that it may. The voter may always help the node that it already follows.
func (p *Promise) Remaining(now time.Duration, candidate string) time.Duration {
	if p.holder != "" && p.holder == candidate {
		return 0
	}
	return p.until - now
}

// Holder returns the node that holds the promise, or "", and the promise's term.
func (p *Promise) Holder() (leader string, term uint64) { return p.holder, p.term }
