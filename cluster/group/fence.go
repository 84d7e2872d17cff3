package group

import (
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/lease"
)

// A LeaseSink receives the changes of a group's lease. It is called synchronously, by the goroutine
// that learned of the change. Renew must not block. Revoke returns only when no address is served
// under that term any more. If the kernel is slow, Revoke waits, at most until the lease ends.
type LeaseSink interface {
	// Renew extends the lease of term to the given instant.
	Renew(term uint64, until time.Duration)
	// Revoke invalidates the leases of term and of all older terms.
	Revoke(term uint64)
}

// A fence holds one node's lease state in one group: its promise as a voter and its acknowledgements as a
// leader. Every rule that makes ownership exclusive is applied under its single lock, so that a
// renewal in flight can never overtake a revocation.
type fence struct {
	self string
	now  func() time.Duration
	sink LeaseSink

	mu      sync.Mutex
	promise lease.Promise
	acks    lease.Acks
	// length is the lease length that the voters' promises support, as of state version.
	length  time.Duration
	version uint64
	// grew is when length last grew, and shortest is the smallest length before that.
	grew, shortest time.Duration
	// longUntil is the latest possible end of a lease that used an earlier, greater length.
	longUntil time.Duration
	// newest is the newest term that this node has heard of or helped.
	newest uint64
	// voters are the voters of the latest configuration in the log. Nil means unknown, and
	// readVoters is used.
	voters []string
	// readVoters reads the voters from Raft. It is nil until Raft runs.
	readVoters func() []string
	// leading is the term in which this node leads and has applied its log, or 0.
	leading uint64
	// leadingSince is when leading was set.
	leadingSince time.Duration
	// heardAt is when a leader was last heard, or when a vote started a promise.
	heardAt time.Duration
	// resumedAt is when the leader was last heard again after a pause; see wasAway.
	resumedAt time.Duration
	// leaders are the last two leaders heard, newest first. They are used only for the history.
	leaders [2]HeardLeader
	// firstHeard is when leaders[0] was first heard in its term.
	firstHeard time.Duration
	// member reports whether a node is a cluster member. It is nil in the group whose own log holds
	// the membership. See isMember.
	member func(id string) bool
	// fencedOut says why this node may no longer take part in the group, or is "".
	fencedOut string
	// startupHold is set while this process may be unaware that the cluster was recovered without
	// it. Meanwhile the node neither campaigns nor owns.
	startupHold bool
	// carried is the lease that outlives this process or its predecessor, or zero.
	carried Carried
	// releaseC is closed when the next release arrives.
	releaseC chan struct{}
	timers   contactTimers
	pair     pairing
}

// newFence returns the fence of a process that has just started. term is the newest term that the
// node took part in before.
func newFence(self string, now func() time.Duration, promise, length time.Duration, term uint64, sink LeaseSink) *fence {
	return &fence{
		self: self, now: now, sink: sink, length: length, shortest: length,
		promise:  lease.NewPromise(now(), promise, term),
		newest:   term,
		heardAt:  now(),
		releaseC: make(chan struct{}),
		timers:   newContactTimers(nil, wakeups{}, nil),
	}
}

// setTiming applies the promise and lease lengths from a version of the replicated state. The
// newest version wins, regardless of the order of the calls.
func (f *fence) setTiming(version uint64, promise, length time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if version < f.version {
		return
	}
	f.version = version
	f.promise.SetLength(promise)
	if length < f.length {
		f.longUntil = max(f.longUntil, f.now()+f.length)
	}
	switch {
	case length > f.length:
		f.grew, f.shortest = f.now(), min(f.shortest, f.length)
	case f.leading == 0:
		// A node that had not applied its log may have recorded acknowledgements with an outdated,
		// longer promise. An established leader needs no such correction: during a timeout change,
		// its voters keep the longer promise until it commits the end of the change.
		f.acks.Shorten(length)
	}
	f.length = length
}

// shortened reports whether every lease that relied on a longer promise has ended. No voter may
// switch to the shorter promise before that: after a restart it would forget the running promise
// and wait only for the shorter one.
func (f *fence) shortened() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now() >= f.longUntil
}

// timing returns the current promise length and lease length.
func (f *fence) timing() (promise, length time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.promise.Length(), f.length
}

// leaseLengthLocked returns the lease length that a request supports if it was sent at sent and is
// acknowledged now. That is the shortest length in force meanwhile, because the voter may have
// received the request before it learned of a longer promise.
func (f *fence) leaseLengthLocked(sent time.Duration) time.Duration {
	if sent <= f.grew {
		return min(f.length, f.shortest)
	}
	return f.length
}

// heard records a message from a leader. It must be called before Raft can reply.
func (f *fence) heard(term uint64, leader string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if term < f.newest {
		return // Raft will reject it, and it must not start a promise
	}
	now := f.now()
	if term == f.leaders[0].Term && f.missedLocked(now) {
		f.resumedAt = now
	}
	f.newest = term
	f.heardAt = now
	f.timers.leader.Reset(f.promise.Length())
	f.promise.Heard(now, term, leader)
	if f.promise.Remaining(now, f.self) > 0 { // a leader that has released this voter is no contact
		f.contactLocked(now)
	}
	node := nodeOf(leader)
	if last := &f.leaders[0]; last.NodeID != node || last.Term != term {
		f.leaders[1] = *last
		f.firstHeard = now
	}
	f.leaders[0] = HeardLeader{NodeID: node, Term: term, At: now}
}

// followed returns for how long this node received messages from its last leader.
func (f *fence) followed() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leaders[0].At - f.firstHeard
}

// neverLed reports whether this voter has neither heard of a leader of this group nor helped a
// candidate.
func (f *fence) neverLed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.newest <= firstTerm
}

// expireLeader acts as if the leader had been silent for a whole timeout.
func (f *fence) expireLeader() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.heardAt = f.now() - f.promise.Length()
}

// lastHeard returns the time since a leader was last heard.
func (f *fence) lastHeard() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now() - f.heardAt
}

// promiseLeft returns for how long this voter must not help candidate. Zero or less means that it
// may.
func (f *fence) promiseLeft(candidate string) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fencedOut != "" {
		return max(f.promise.Length(), time.Second) // never counts down
	}
	if f.startupHold && nodeOf(candidate) == f.self {
		return max(f.promise.Length(), time.Second, f.promise.Remaining(f.now(), candidate)) // at least until endStartupHold
	}
	return f.promise.Remaining(f.now(), candidate)
}

// campaignBlocker returns why this node cannot campaign, apart from its promise, or "".
func (f *fence) campaignBlocker() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.fencedOut != "":
		return f.fencedOut
	case f.startupHold:
		return "it has just started"
	case !f.isMember(f.self):
		return "it has just started, or is no longer a member"
	}
	return ""
}

// grants decides whether a vote that Raft has granted may be sent. It first revokes this node's
// lease of any older term. It then checks the promise again, because a leader may have been heard
// while Raft wrote the vote to disk. With follow, this voter tries to promise to the candidate from
// now on, and promised reports whether it did.
func (f *fence) grants(term uint64, candidate string, follow bool) (send, promised bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest = max(f.newest, term)
	f.revokeLocked(term - 1)
	now := f.now()
	if f.fencedOut != "" || f.promise.Remaining(now, candidate) > 0 {
		return false, false
	}
	if nodeOf(candidate) != f.self {
		f.endCarriedLocked()
	}
	// A voter that knows a newer term cannot promise anything in this one.
	mayPromise := follow && term == f.newest && !f.onLANLocked()
	if mayPromise && f.promise.Voted(now, term, candidate) {
		f.heardAt = now
		f.contactLocked(now)
		return true, true
	}
	return true, false
}

// campaigns decides whether this node may send a vote request for term. From then on it helps no
// older term. The check and the update share one lock, because the old leader may be asking for a
// renewed promise at the same moment.
func (f *fence) campaigns(term uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	blocked := f.fencedOut != "" || f.startupHold
	if blocked || f.promise.Remaining(f.now(), f.self) > 0 {
		return false
	}
	f.newest = max(f.newest, term)
	return true
}

// agrees decides whether Raft's acknowledgement to the leader of term may be sent. It may not if
// this node has helped a later term since the request arrived: the leader would count on a promise
// that was never made.
func (f *fence) agrees(term uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return term >= f.newest && f.fencedOut == ""
}

// fenceOut permanently ends this node's part in the group, as voter and as leader. Either another
// machine has the same identity, or this node has lost its record of what it promised.
func (f *fence) fenceOut(why string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fencedOut = why
	f.endCarriedLocked()
	f.revokeLocked(max(f.newest, f.leading))
}

// endStartupHold lets this node campaign and own.
func (f *fence) endStartupHold() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.startupHold = false
	f.contactLocked(f.now()) // a peer that started at the same time gets a timeout to show itself
	f.renewLocked()
}

// revoke ends the lease of term and of older terms.
func (f *fence) revoke(term uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revokeLocked(term)
}

func (f *fence) revokeLocked(term uint64) {
	f.acks.Revoke(term)
	if f.leading <= term {
		f.leading = 0
	}
	f.revokeAtSinkLocked(term)
}

// lead records that this node leads in term and has applied all earlier committed entries. Only
// then may its lease be used.
func (f *fence) lead(term uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fencedOut != "" {
		return
	}
	f.leading, f.leadingSince = term, f.now()
	f.newest = max(f.newest, term)
	// Raft stores a configuration, which calls setVoters, before it publishes it. So either this
	// reads the latest voters, or setVoters comes afterwards.
	f.voters = f.votersLocked()
	f.renewLocked()
}

// setVoters records the voters of a configuration that was just stored in the log or installed with
// a snapshot. It takes effect at once (Raft thesis, 4.1). Only Raft's main loop stores
// configurations, so the last call is the current one.
func (f *fence) setVoters(voters []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.voters = voters
}

// forgetVoters is called when Raft reverts to an older configuration.
func (f *fence) forgetVoters() { f.setVoters(nil) }

func (f *fence) votersLocked() []string {
	if f.voters == nil && f.readVoters != nil {
		return f.readVoters()
	}
	return f.voters
}

// acknowledged records that voter acknowledged, in term, a request that was sent at sent.
func (f *fence) acknowledged(term uint64, voter string, sent time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isMember(voter) && f.acks.Acknowledge(term, voter, sent, f.leaseLengthLocked(sent)) {
		if f.pair.vote != nil && slices.Contains(f.votersLocked(), voter) {
			f.contactLocked(sent)
		}
		f.renewLocked()
	}
}

// isMember reports whether a lease may rely on a node. The promise length is in the default group's
// log, and a change takes effect only when all members have it. A removed node may still be a voter
// in another group, and it misses all later changes. So a leader that knows of the removal does not
// count that node, and a voter that knows does not follow it (see admit).
func (f *fence) isMember(id string) bool { return f.member == nil || f.member(id) }

// alone reports whether this node leads as the only voter. No acknowledgement then renews its
// lease.
func (f *fence) alone() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leading != 0 && len(f.votersLocked()) == 1
}

// renew recomputes the lease and reports it to the sink.
func (f *fence) renew() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.renewLocked()
}

func (f *fence) renewLocked() {
	f.renewLANLocked()
	if f.leading == 0 {
		return
	}
	f.countThirdVoterLocked()
	f.outliveReleaseLocked()
	if until := f.untilLocked(); until > 0 {
		f.pair.backedUntil = max(f.pair.backedUntil, until)
		f.sink.Renew(f.leading, until)
		f.timers.lease.Reset(until - f.now())
	}
}

// supportLeft returns for how long the voters still support this node in term. That alone is no lease.
func (f *fence) supportLeft(term uint64) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	return max(f.acks.Until(term, now, f.self, f.votersLocked(), f.length)-now, 0)
}

func (f *fence) untilLocked() time.Duration {
	if f.leading == 0 || !f.isMember(f.self) {
		return 0
	}
	// A sole voter wins without requesting votes, so its promise could not delay its election. The
	// promise delays its ownership instead.
	now := f.now()
	if f.startupHold || f.promise.Remaining(now, f.self) > 0 {
		return 0
	}
	return f.acks.Until(f.leading, now, f.self, f.votersLocked(), f.length)
}

// until returns the term in which this node leads and the end of its lease.
func (f *fence) until() (term uint64, until time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leading, f.untilLocked()
}

// since returns when this node last began to lead.
func (f *fence) since() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leadingSince
}

// release gives up the local lease of term at once and returns the sequence number of the release.
// Only the given voters may then be sent the release. Their acknowledgements in this term do not
// count until they renew their promises.
func (f *fence) release(term uint64, voters []string) (seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	seq = f.acks.Release(term, voters)
	f.endCarriedLocked()
	f.silenceLocked(term)
	return seq
}

// releasedVoters returns the term, the sequence number of its last release, and the voters that
// have not renewed their promises since.
func (f *fence) releasedVoters() (term, seq uint64, voters []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leading == 0 {
		return 0, 0, nil
	}
	seq, voters = f.acks.AwaitingRenewal(f.leading)
	return f.leading, seq, voters
}

// promiseRenewed records that voter confirmed the withdrawal of a release, requested at sent.
func (f *fence) promiseRenewed(term, seq uint64, voter string, sent time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isMember(voter) && f.acks.Renewed(term, seq, voter, sent, f.leaseLengthLocked(sent)) {
		f.renewLocked()
	}
}

// isLeader reports whether this voter accepts leader as the leader of term.
func (f *fence) isLeader(term uint64, leader string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.promise.IsLeader(term, leader)
}

// releaseReceived is the voter's side of a release: the leader of term has stopped serving.
func (f *fence) releaseReceived(term, seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest = max(f.newest, term)
	f.promise.Release(term, seq)
	close(f.releaseC)
	f.releaseC = make(chan struct{})
}

// nextRelease returns a channel that is closed when the next release arrives.
func (f *fence) nextRelease() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.releaseC
}

// renewPromise is the voter's side of withdrawing a release. It returns false to refuse.
func (f *fence) renewPromise(term, seq uint64, leader string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	mayPromise := f.fencedOut == "" && !f.onLANLocked() && f.isMember(nodeOf(leader))
	return mayPromise && f.promise.Renew(f.now(), term, seq, f.newest, leader)
}

// contact returns the age of the newest request that voter acknowledged in the term that this node
// leads.
func (f *fence) contact(voter string) (time.Duration, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, ok := f.acks.Newest(f.leading, voter)
	return f.now() - at, ok
}
