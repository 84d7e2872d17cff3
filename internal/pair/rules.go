package pair

import (
	"cmp"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A Stance is a node's relation to the third vote in one round.
type Stance string

// The values of Stance.
const (
	// Shared means that this node has not used the vote in this round, and may still claim it.
	Shared Stance = "shared"
	// Holder means that only this node may use the vote in this round.
	Holder Stance = "holder"
	// Out means that this node has lost the vote or given it to its peer.
	Out Stance = "out"
)

func (s Stance) valid() bool { return s == Shared || s == Holder || s == Out }

// A Position is a node's round and its stance in that round.
type Position struct {
	Round  uint64 `json:"round"`
	Stance Stance `json:"stance"`
}

// A verdict is the content of a round's cell. The zero value means that none is known.
type verdict struct {
	round     uint64
	won, lost bool
}

// decides reports whether the cell of a round is known.
func (v verdict) decides(round uint64) bool { return v.round == round && (v.won || v.lost) }

// facts are the inputs of the protocol's rules.
type facts struct {
	own, peer Position // peer is zero until the peer has been heard
	lower     bool     // this node has the lower ID
	cell      verdict
	// offers means that the peer should get the vote. keeps means that this node should not return it.
	offers, keeps bool
	// returnable means that the third voter has rested for a whole promise, and that the peer has
	// caught up since.
	returnable bool
	// dismissed means that an operator has declared the peer gone for good.
	dismissed bool
}

// advance returns this node's next position, and the reason if that is a change. Safety depends on
// own, peer, cell, returnable and dismissed. The other facts only choose among safe steps.
func advance(f facts) (next Position, reason string) {
	round, stance := f.own.Round, f.own.Stance
	given := f.peer == Position{round, Out}
	decided := stance == Shared && f.cell.round == round
	switch {
	case f.peer.Round > round:
		return Position{f.peer.Round, Shared}, "the peer has returned the vote"
	case f.dismissed && stance != Holder:
		// The peer can be one round ahead. If it does come back, it gives way to a later round.
		return Position{round + 2, Holder}, "an operator has declared the peer gone"
	case given && stance == Shared:
		return Position{round, Holder}, "the peer has given up the vote"
	case given && stance == Out && f.lower:
		return Position{round, Holder}, "both nodes have given up the vote"
	case stance == Shared && f.peer == Position{round, Holder}:
		// A round that was given has no cell, so a node that was restored from a snapshot would win it.
		return Position{round, Out}, "the peer holds the vote"
	case decided && f.cell.won:
		return Position{round, Holder}, "this node reached the register first"
	case decided && f.cell.lost:
		return Position{round, Out}, "the peer reached the register first"
	case stance == Shared && f.offers:
		return Position{round, Out}, "this node gives the vote to its peer"
	case stance == Holder && !f.keeps && f.returnable:
		return Position{round + 1, Shared}, "the peer has caught up"
	}
	return f.own, ""
}

// circumstances decide where the vote should be.
type circumstances struct {
	stopping, peerStopping bool
	// inTouch means that the peer is a member and responds in every group.
	inTouch bool
	// followsOwner means that no register is in use, so the vote belongs with the owner.
	followsOwner, peerOwns bool
	// doubt means that a create of this round's cell may still take effect. If this node then
	// failed, the peer would lose the vote to it. Giving the vote away ends the round.
	doubt bool
}

// place returns facts.offers and facts.keeps. The vote never moves towards a node that may be down.
func place(c circumstances) (offers, keeps bool) {
	switch {
	case !c.inTouch, c.peerStopping:
		return false, true
	case c.stopping:
		return true, false
	case c.followsOwner:
		return c.peerOwns, !c.peerOwns
	}
	return c.doubt, false
}

// Logs describes how far a node's groups are.
type Logs struct {
	// Version is the applied version of the default group's state.
	Version uint64 `json:"version"`
	// Ends holds a term and the last index of each group, by group ID.
	Ends map[string]identity.Position `json:"ends"`
}

// covers reports whether a peer with these logs has everything that the third voter may have granted
// or acknowledged. In l each term is that of the last entry; in holder it is the current term.
//
// Both nodes must run the same groups. A group that has ended only on the holder may still list
// addresses on the peer.
func (l Logs) covers(holder Logs) bool {
	if l.Version < holder.Version || len(l.Ends) != len(holder.Ends) {
		return false
	}
	for id, need := range holder.Ends {
		has, ok := l.Ends[id]
		if !ok || cmp.Or(cmp.Compare(has.Term, need.Term), cmp.Compare(has.Index, need.Index)) < 0 {
			return false
		}
	}
	return true
}

// A rest is the time in which a holder does not use the vote, so that the leases that relied on it
// run out.
type rest struct {
	running bool
	since   time.Duration
}

// step starts, continues or ends a rest. wanted means that the holder would return the vote. A rest
// ends if the peer stays behind, because nothing can be committed without the peer meanwhile.
func (r rest) step(now, promise time.Duration, wanted, caughtUp bool) rest {
	staysBehind := r.running && !caughtUp && now-r.since > 2*promise
	switch {
	case !wanted, staysBehind:
		return rest{}
	case !r.running && caughtUp:
		return rest{running: true, since: now}
	}
	return r
}

// complete reports whether every lease that the third voter supported has ended.
func (r rest) complete(now, promise time.Duration) bool { return r.running && now-r.since >= promise }

// unfitDelay is how much later a node claims the vote if it could own nothing. A fit peer wins
// meanwhile. The node does claim in the end, because "undrain" and "node remove" need a majority.
const unfitDelay = 10 * time.Second

// graceShare is the timeout divided by how long a running process must have missed its peer before
// it claims. After its own pause every reply is overdue, and the next heartbeat is answered.
const graceShare = 15

// urgency returns how long until a group needs the vote, and whether the marker should be read now.
// A leader claims as soon as a reply is overdue and a follower only after the timeout, so the owner
// wins if both nodes are alive. noticed is for how long this process has seen the silence.
func urgency(v View, fit, outdone bool, noticed time.Duration) (claimIn time.Duration, prepare bool) {
	if !fit {
		v.Silence -= unfitDelay
	} else if cannotElect := v.Stalled && !v.Leading; outdone || cannotElect {
		v.Silence -= v.Promise * 3 / 2
	}
	after := v.Promise
	if v.Leading {
		after = QuietAfter(v.Pace)
	}
	return max(after-v.Silence, v.Promise/graceShare-noticed), v.Quiet()
}
