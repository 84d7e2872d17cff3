package schedule

import (
	"cmp"
	"time"
)

const (
	// staleFor is how long after a move a provider's reads may still show the previous state.
	staleFor = 15 * time.Second
	// unseenFor replaces it while the reads have shown only the peer. If they are right, the peer serves meanwhile.
	unseenFor = time.Minute
)

// A split keeps two nodes that do not hear each other from moving the addresses back and forth: each may claim them once.
//
// A split has three states. A release is sent in any of them.
//
//	together   apart is false. claimed is kept up to date, but restricts nothing.
//	unclaimed  apart is true. An owner may send its planned requests, and a standby polls.
//	claimed    apart and claimed are true. The node polls. An owner may ask or verify only during a vacancy.
//
// Transitions:
//
//	together  -> claimed    The peer goes missing while claimed is set, or while an owner
//	                        of at least Timing.Timeout sees the addresses here (followPeer).
//	together  -> unclaimed  The peer goes missing at any other time.
//	unclaimed -> claimed    The provider confirms this node's move, or an owner of at least Timing.Timeout (confirm).
//	claimed   -> unclaimed  The Lease that follows Configure.Replaced begins a new round (restart).
//	any       -> together   The peer is back.
//
// Invariants:
//   - In the state claimed, no ensure request is sent unless poll.vacant is set.
//   - A change of the epoch alone does not end the state claimed.
//   - unseenUntil is 0 or later than staleUntil.
type split struct {
	apart bool
	// since is when this node's ownership began. claimed means that it has got the addresses since.
	since   time.Duration
	claimed bool
	// staleUntil is when reads must show this node's last move. slowMove is how long that took, if it needed retries.
	staleUntil, slowMove time.Duration
	// unseenUntil is like staleUntil for unseenFor, and 0 once a read has shown the move.
	unseenUntil time.Duration
}

// restart allows a new claim at a change of ownership. While the nodes are apart, only other addresses do that.
func (p *split) restart(now time.Duration, otherAddresses bool) {
	p.since, p.claimed = now, p.claimed && p.apart && !otherAddresses
}

// confirm records that the provider has confirmed this owner. Unless this node has moved the addresses,
// a request of its peer may still take effect within the timeout.
func (p *split) confirm(now time.Duration, moved bool, timeout time.Duration) {
	p.claimed = p.claimed || moved || now-p.since >= timeout
	if p.unseenUntil = 0; moved {
		p.staleUntil, p.unseenUntil, p.slowMove = now+staleFor, now+unseenFor, 0
	}
}

// followPeer applies whether the peer is missing.
func (s *State) followPeer(now time.Duration, apart bool) {
	if apart == s.split.apart {
		return
	}
	switch s.split.apart = apart; {
	case apart:
		settled := s.round.seen.here && now-s.split.since >= s.settings.Timeout
		s.split.claimed, s.split.slowMove = s.split.claimed || settled, 0
		s.poll = poll{open: s.poll.open, here: s.round.seen.here}
	case s.owns():
		s.ensureNow(now)
	default:
		s.split.restart(now, false)
	}
}

func (s *State) mayAsk() bool { return !s.split.claimed || s.poll.vacant }

// An Observation is what the provider has shown of some addresses since the peer went missing.
type Observation struct {
	// Here means that it delivers some of them to this node.
	Here bool
	// Outdated means that Here is from before the API stopped answering. A refusal is an answer.
	Outdated bool
	// Unseen means that the API answers, and has contradicted this node's move for longer than reads usually lag.
	Unseen bool
	// MayAsk means that the API answers, and that this node may claim them.
	MayAsk bool
	// Vacant means that no machine has them. A stranger may be an operator's replacement for a broken pair.
	Vacant bool
	// Lost means that this node has used its claim, and that all of them have gone to the peer.
	Lost bool
	// Deleted is the provider's error if one of them no longer exists, or "".
	Deleted string
}

// Observation returns the zero value unless the peer is missing.
func (s State) Observation() Observation {
	if !s.split.apart {
		return Observation{}
	}
	p, refused := s.poll, s.round.seen.err.Class.Lasting()
	var deleted string
	if err := s.round.seen.err; err.Deleted {
		deleted = err.Text
	}
	return Observation{
		Deleted:  deleted,
		Here:     p.here,
		Outdated: p.here && !p.reached && !refused,
		Unseen:   p.unseen && p.reached,
		MayAsk:   p.reached && s.mayAsk(),
		Vacant:   p.vacant && p.location == nowhere,
		Lost:     s.split.claimed && p.location == withPeer && p.repeated(),
	}
}

// Merge combines the observations of two announcers of one group.
func (o Observation) Merge(p Observation) Observation {
	return Observation{
		Here: o.Here || p.Here, MayAsk: o.MayAsk || p.MayAsk, Unseen: o.Unseen || p.Unseen,
		Outdated: o.Outdated && p.Outdated, Vacant: o.Vacant && p.Vacant, Lost: o.Lost && p.Lost,
		Deleted: cmp.Or(o.Deleted, p.Deleted),
	}
}
