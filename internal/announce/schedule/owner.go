package schedule

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// maxFaults is how many attempts have to fail before the addresses count as not announced.
const maxFaults = 3

// A round lasts from one change of the ownership, or of an owner's addresses, to the next.
//
// The request that is planned (next) or in flight (open) gives the state of a round:
//
//	idle       no request
//	asking     ensure
//	verifying  observe
//	releasing  release
//
// followLease begins a round. An owner begins it asking. A former owner begins it releasing if its lease had time
// left, and otherwise idle. These transitions happen within a round:
//
//	asking    -> verifying  The request has succeeded, or has met a conflict (requestAfter).
//	asking    -> asking     The request has failed otherwise, or the driver has exited meanwhile.
//	verifying -> verifying  The read shows the addresses here, or has failed while failed.count is 0.
//	verifying -> asking     The read has any other result, or the driver has exited (driverExited).
//	                        The peer's return and a vacancy also replace a planned read (ensureNow).
//	idle      -> releasing  A probe's port may be open, and the instance is removed or not owned (tick).
//	releasing -> idle       The driver has answered, even with an error.
//
// Invariants:
//   - At most one of next and open is set.
//   - The round is asking or verifying if and only if epoch is not 0.
//   - seen.here, seen.unassigned and failed are zero unless this node owns.
//   - number never decreases, and epoch changes only together with number.
type round struct {
	number, revision uint64
	// epoch and until are those of the last Lease. releasedEpoch is the epoch that a planned release has ended.
	epoch, releasedEpoch uint64
	until                time.Duration
	// next is the planned request, or "", and at is its due time. open is the request in flight.
	next, open message.Verb
	at         time.Duration
	// readsHere counts the reads that have confirmed the last move, and losses those that have shown it undone.
	readsHere, losses int
	failed            failures
	seen              delivery
	// driverExited means that the answer to the open request is no longer valid.
	driverExited bool
	// displacesNobody means that a poll has shown that the next request would cost no machine the addresses.
	displacesNobody bool
}

func (r *round) plan(verb message.Verb, at time.Duration) { r.next, r.at = verb, at }

// failures are the consecutive failed ensure requests.
type failures struct {
	// faults counts those that were no passing condition.
	count, faults int
	// since is when the first was due. overdue means that a passing condition has outlasted the timeout.
	since   time.Duration
	overdue bool
	// lasting means that only an operator can fix the cause.
	lasting bool
	last    message.Error
}

// A move is the last successful ensure request.
type move struct {
	ended time.Time
	took  time.Duration
	// changed means that it, or a failed attempt since, has changed the network.
	changed bool
	// recorded is the last epoch whose move is in the history. tookApart keeps the duration of a stand-in's move until then.
	recorded  uint64
	tookApart time.Duration
}

func (s *State) owns() bool { return s.round.epoch != 0 }

// failing reports whether the addresses count as not announced.
func (s *State) failing() bool {
	f := s.round.failed
	return f.lasting || f.overdue || f.faults >= maxFaults
}

// followLease reports whether a new round has begun.
func (s *State) followLease(now time.Duration, l Lease) bool {
	was, replaced := s.round, s.round.revision != s.revision
	if l.Epoch == was.epoch && !(replaced && s.owns()) {
		s.round.until, s.round.revision = l.Until, s.revision
		return false
	}
	s.round = round{number: was.number + 1, revision: s.revision, epoch: l.Epoch, until: l.Until}
	switch planned := now < was.until; {
	case s.owns():
		s.round.plan(message.Ensure, now)
	case planned:
		s.round.releasedEpoch = was.epoch
		s.round.plan(message.Release, now)
	}
	s.split.restart(now, replaced)
	return true
}

func (s *State) sendPlanned() Request {
	r := s.request(ForOwner, s.round.next)
	s.round.open, s.round.next, s.round.displacesNobody = r.Verb, "", false
	switch r.Verb {
	case message.Ensure:
		s.mayListen = s.mayListen || s.settings.Listens
	case message.Release:
		r.Epoch = s.round.releasedEpoch
	}
	return r
}

// ensureNow lets an owner ask at once, unless it awaits an answer.
func (s *State) ensureNow(now time.Duration) {
	if s.owns() && s.round.open == "" {
		s.round.plan(message.Ensure, now)
	}
}

func (s *State) driverExited(now time.Duration) {
	switch {
	case s.round.open != "":
		s.round.driverExited = true
	case s.round.next == message.Observe:
		s.round.plan(message.Ensure, now+firstPause)
	}
}

// ownerReplied records an answer, and then plans the next request.
func (s *State) ownerReplied(now time.Duration, r Reply) {
	s.round.open = ""
	s.recordError(r.Error)
	if r.Changed && s.split.apart {
		s.lastMove.tookApart = r.Took
	}
	switch verb := r.To.Verb; {
	case verb == message.Release:
		s.mayListen = false
		return // the successor moves the addresses whatever the result
	case verb == message.Ensure && r.OK:
		s.ensured(now, r)
	case verb == message.Ensure:
		s.ensureFailed(now, r)
	case r.OK:
		s.observed(now, r)
	}
	next, pause := s.requestAfter(r)
	if s.round.driverExited && next == message.Observe {
		next, pause = message.Ensure, firstPause
	}
	s.round.driverExited = false
	s.round.plan(next, now+pause)
	if retriesVacancy := s.round.failed.count > 0 && s.split.claimed && s.poll.vacant; retriesVacancy {
		s.poll.vacant, s.poll.at = false, now+pause // a slow move of the peer may have ended it
	}
}

// requestAfter returns the owner's next request and its delay. The reply is already recorded.
func (s *State) requestAfter(r Reply) (message.Verb, time.Duration) {
	var (
		t, failed = s.settings.Timing, s.round.failed.count
		asked     = r.To.Verb == message.Ensure
		routine   = t.Verify - r.jitter(t.Verify)
	)
	switch {
	case asked && r.OK:
		return message.Observe, observePauses[0]
	case asked && r.Error.Class == message.Expired:
		return message.Ensure, firstPause // this node is still the owner; the driver will get a renewal
	case asked && r.Error.Class == message.Conflict:
		return message.Observe, t.retryPause(r, failed)
	case asked:
		return message.Ensure, t.retryPause(r, failed)
	case failed > 0:
		return message.Ensure, 0 // the pause came before this read
	case !r.OK: // that does not mean that the addresses have moved away
		return message.Observe, t.rereadPause(r, routine)
	case r.Here && s.round.readsHere < len(observePauses):
		return message.Observe, observePauses[s.round.readsHere]
	case r.Here:
		return message.Observe, routine
	case s.round.losses == 1:
		return message.Ensure, 0
	}
	return message.Ensure, backoff.Nth(s.round.losses-1, firstPause, lastPause) // another machine keeps taking them
}

func (s *State) ensured(now time.Duration, r Reply) {
	s.arrived(now, r.Changed)
	s.round.readsHere, s.round.seen = 0, delivery{here: !r.Pending}
	s.lastMove.ended, s.lastMove.took, s.lastMove.changed = r.Clock, r.Took, r.Changed
	if s.preflight.err.Text != "" {
		s.preflight.at = now // the cause of its failure is gone
	}
}

func (s *State) ensureFailed(now time.Duration, r Reply) {
	f := &s.round.failed
	if f.last = *r.Error; f.last.Class != message.Expired {
		if f.count++; f.count == 1 {
			f.since = s.round.at
		}
		if f.lasting = f.last.Class.Lasting(); f.last.Class.Passing() {
			f.overdue = now-f.since >= s.settings.Timeout
		} else {
			f.faults++
		}
	}
	s.lastMove.changed = r.Changed || s.lastMove.changed && f.count > 1
	if s.settings.ByAPI && s.failing() && !s.preflight.unfit {
		s.preflight.at = now // an outdated result would bring the group back to this node
	}
}

func (s *State) observed(now time.Duration, r Reply) {
	switch failed := s.round.failed; {
	case r.Here:
		if failed.count > 0 { // the move has ended without a successful ensure request
			s.lastMove.ended, s.lastMove.took = r.Clock, now-failed.since
		}
		s.arrived(now, r.Changed)
		if s.round.readsHere++; s.round.readsHere >= len(observePauses) {
			s.round.losses = 0
		}
	case failed.count == 0:
		s.round.losses++
	}
	s.recordRead(r.Answer)
	if mayBeStale := s.settings.ByAPI && now < s.split.staleUntil; mayBeStale { // the status says "not verified"
		s.round.seen.holder, s.round.seen.unassigned = "", false
	}
}

// arrived records that the network has confirmed this owner.
func (s *State) arrived(now time.Duration, changed bool) {
	movedBefore := s.round.failed.count > 0 && s.lastMove.changed
	s.split.confirm(now, changed || movedBefore, s.settings.Timeout)
	s.poll = poll{open: s.poll.open, at: now + firstPause, reached: true, here: true}
	s.endFailures(now)
}

func (s *State) endFailures(now time.Duration) {
	if s.round.failed.count > 0 {
		s.split.slowMove, s.round.failed = now-s.round.failed.since, failures{}
	}
}

// recordMove returns the duration of this epoch's move when a read first confirms it. A stand-in cannot write the history.
func (s *State) recordMove(r Reply) (took time.Duration, due bool) {
	m, confirms := &s.lastMove, r.To.Verb == message.Observe && r.Here
	if !confirms || m.recorded == s.round.epoch || s.split.apart {
		return 0, false
	}
	took = max(m.took, m.tookApart)
	m.recorded, m.tookApart = s.round.epoch, 0
	return took, true
}
