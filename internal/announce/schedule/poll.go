package schedule

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// readsToBelieve is how many reads in a row must show the addresses elsewhere. A single one may be stale.
	readsToBelieve = 2
	// listLag is how long a list may name no holder after the peer's move. With a pause of 20 s before the
	// first read, a move still begins within 30 s of the provider's recovery.
	listLag = 9 * time.Second
	// reachAgain is the longest pause of a node that needs the API in order to take over.
	reachAgain = 5 * time.Second
)

// A poll has the reads of a node that may not ask for the addresses.
//
// While the peer is missing, polledApart moves a poll between these states:
//
//	here       here is set. A read that contradicts it is not trusted before split.staleUntil and split.unseenUntil.
//	elsewhere  Neither here nor vacant is set.
//	vacant     At least readsToBelieve trusted reads have shown the same location, which is a stranger or nowhere.
//	           The location nowhere must also have lasted for longestGap.
//
// A failed poll ends a vacancy. Once the claim is used, so does an owner's reply that leaves round.failed.count above 0.
// A failure clears here only if an address was deleted. The poll starts afresh when the peer goes missing (followPeer),
// and when the provider confirms an owner's request (arrived).
//
// Invariants:
//   - At most one poll is in flight, and open is set for exactly that time. open thus outlasts rounds and fresh starts.
//     An owner's read and a read of the names can run beside it.
//   - vacant implies reached and repeated, and excludes here.
type poll struct {
	open  bool
	at    time.Duration
	count int // since the result last changed
	// reached means that the API has answered the last request.
	reached, here bool
	// location is the result of the last reads, and first the time of the first. trusted counts those that cannot be stale.
	location location
	first    time.Duration
	trusted  int
	// vacant means that neither node has the addresses, or is getting them.
	vacant bool
	// unseen means that the reads have shown only the peer for staleFor after this node's move, and are not trusted yet.
	unseen bool
}

func (p poll) repeated() bool { return p.trusted >= readsToBelieve }

func (s *State) sendPoll() Request {
	s.poll.open = true
	return s.request(ForPoll, message.Observe)
}

func (s *State) pollReplied(now time.Duration, r Reply) {
	if s.recordError(r.Error); !r.OK {
		s.poll.at = now + s.pollFailed(r)
		return
	}
	// An address that was in use may seem free while it moves to another machine.
	neverAssigned := r.Holder == "" && s.holder.confirmed.Seq == 0
	s.round.displacesNobody = r.Here || neverAssigned
	if !s.split.apart {
		s.poll.at = now + s.settings.Verify
		s.recordRead(r.Answer)
		return
	}
	pause := s.polledApart(now, s.holder.locate(r.Answer))
	s.poll.at = now + pause
	if believed := s.poll.here == r.Here; believed {
		s.recordRead(r.Answer)
	}
	if r.Here {
		s.endFailures(now)
	}
	if s.poll.vacant {
		s.ensureNow(now)
	}
}

// polledApart applies a successful read, and returns the delay until the next.
// The delays grow to Timing.Verify, which suits the provider's rate limit.
func (s *State) polledApart(now time.Duration, found location) time.Duration {
	p := &s.poll
	if found != p.location {
		p.location, p.first, p.trusted, p.count = found, now, 0, 0
	}
	p.reached, p.count = true, p.count+1
	routine := backoff.Nth(p.count, firstPause, s.settings.Verify)
	if found != withPeer {
		s.split.unseenUntil = 0
	}
	p.unseen = s.split.staleUntil <= now && now < s.split.unseenUntil
	trustedFrom := max(s.split.staleUntil, s.split.unseenUntil)
	if seemsGone := p.here && found != withSelf; seemsGone && now < trustedFrom {
		return min(routine, trustedFrom-now)
	}
	p.here, p.trusted = found == withSelf, p.trusted+1
	var (
		vacantFrom      = p.first + s.longestGap()
		peerMayBeMoving = found == nowhere && now < vacantFrom
		withNeitherNode = found == withStranger || found == nowhere
	)
	p.vacant = withNeitherNode && p.repeated() && !peerMayBeMoving
	switch {
	case !p.repeated():
		return firstPause
	case peerMayBeMoving:
		return min(routine, vacantFrom-now)
	}
	return routine
}

// longestGap returns for how long a move of the peer may leave the addresses unassigned, or let them seem so.
func (s *State) longestGap() time.Duration {
	if s.settings.RemovesFirst {
		return max(listLag, s.settings.Timeout, s.split.slowMove)
	}
	return listLag
}

// pollFailed applies a failed read, and returns the delay until the next.
func (s *State) pollFailed(r Reply) time.Duration {
	p, t := &s.poll, s.settings.Timing
	p.reached, p.vacant, p.count = r.Error.Class.Passing(), false, p.count+1
	s.round.seen.holder = ""
	routine := backoff.Nth(p.count, firstPause, t.Verify)
	if awaitsAPI := r.Error.Class == message.Retryable && !s.split.claimed; awaitsAPI {
		return min(routine, reachAgain, t.longestReadPause(r))
	}
	return t.rereadPause(r, routine)
}
