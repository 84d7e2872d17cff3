package announce

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// This file has the rules Ask once, Look and Vacancy of "The cloud" in internal/pair/DESIGN.md. It is pure.

const (
	// missesToLose is how many reads in a row must show the addresses elsewhere. A single one may be stale.
	missesToLose = 2
	// reachAgain is the longest pause of a node that needs the API in order to take over.
	reachAgain = 5 * time.Second
	// staleFor is how long after a move a provider's reads may still show the previous state.
	staleFor = 15 * time.Second
	// unseenFor replaces it while the reads have shown only the peer. If they are right, the peer serves meanwhile.
	unseenFor = time.Minute
)

// A place is where a read shows the addresses.
type place int

const (
	placeHere place = iota
	placePeer
	placeStranger
	placeNowhere
)

// A turn keeps two nodes that do not hear each other from moving the addresses back and forth.
type turn struct {
	// apart is set while the peer is missing under tiebreak cloud.
	apart bool
	// since is when this node's ownership began. used means that it has got the addresses since.
	since time.Duration
	used  bool
	// staleUntil is when reads must show this node's last move. slowMove is how long that took, if it needed retries.
	staleUntil, slowMove time.Duration
	// unseenUntil is like staleUntil for unseenFor, and 0 once a read has shown the move.
	unseenUntil time.Duration
	look
}

// A look is what a node reads from the provider while it may not ask.
type look struct {
	asked bool
	at    time.Duration
	count int // since the result last changed
	// reached means that the API has answered the last request.
	reached, here bool
	// place is the result of the last reads, times their number, and first the time of the first.
	place place
	times int
	first time.Duration
	// vacant means that neither node has the addresses, or is getting them.
	vacant bool
}

// repeated reports whether enough reads in a row have shown the place.
func (l look) repeated() bool { return l.times >= missesToLose }

// follow applies whether the peer is missing. delivered means that the provider has confirmed this owner.
func (t turn) follow(now time.Duration, apart, delivered bool, timeout time.Duration) turn {
	if apart && !t.apart {
		t.used = t.used || delivered && now-t.since >= timeout
		t.look, t.slowMove = look{asked: t.asked, here: delivered}, 0
	}
	t.apart = apart
	return t
}

// restart begins a turn at a change of ownership. While the nodes are apart, only other addresses give a new one.
func (t turn) restart(now time.Duration, otherAddresses bool) turn {
	t.since, t.used = now, t.used && t.apart && !otherAddresses
	return t
}

// delivered notes that the provider has confirmed this owner. Unless this node has moved the addresses,
// a request of its peer may still take effect within the timeout.
func (t turn) delivered(now time.Duration, moved bool, timeout time.Duration) turn {
	t.used = t.used || moved || now-t.since >= timeout
	if t.unseenUntil = 0; moved {
		t.staleUntil, t.unseenUntil, t.slowMove = now+staleFor, now+unseenFor, 0
	}
	t.look = look{asked: t.asked, at: now + firstPause, reached: true, here: true}
	return t
}

// failed notes a failed move. A vacancy is read again before the retry, because a slow move of the peer may have ended it.
func (t turn) failed(retryAt time.Duration) turn {
	if t.used && t.vacant {
		t.vacant, t.at = false, retryAt
	}
	return t
}

// onlyLooks reports whether reads replace the schedule's requests.
func (t turn) onlyLooks(owns bool) bool { return t.apart && !(owns && t.mayAsk()) }

func (t turn) mayAsk() bool { return !t.used || t.vacant }

// saw applies a successful read. The pauses grow to verify, which suits the provider's rate limit.
// gap is how long the addresses may be nowhere during a move of the peer.
func (t turn) saw(now time.Duration, p place, verify, gap time.Duration) turn {
	t.asked, t.reached = false, true
	if p != t.place {
		t.place, t.times, t.first, t.count = p, 0, now, 0
	}
	t.count++
	t.at = now + doubled(firstPause, t.count, verify)
	if p != placePeer {
		t.unseenUntil = 0
	}
	trustedFrom := max(t.staleUntil, t.unseenUntil)
	seemsGone := t.here && p != placeHere
	if mayBeStale := seemsGone && now < trustedFrom; mayBeStale {
		t.at = min(t.at, trustedFrom)
		return t
	}
	t.here, t.times = p == placeHere, t.times+1
	peerMayBeMoving := p == placeNowhere && now < t.first+gap
	withNeitherNode := p == placeStranger || p == placeNowhere
	t.vacant = withNeitherNode && t.repeated() && !peerMayBeMoving
	switch {
	case !t.repeated():
		t.at = now + firstPause
	case peerMayBeMoving:
		t.at = min(t.at, t.first+gap)
	}
	return t
}

// unread applies a failed read.
func (t turn) unread(now time.Duration, e *message.Error, verify time.Duration) turn {
	t.asked, t.reached, t.vacant = false, e.Class.Passing(), false
	t.count++
	pause := doubled(firstPause, t.count, verify)
	if awaitsAPI := e.Class == message.Retryable && !t.used; awaitsAPI {
		t.at = now + min(pause, reachAgain)
	} else {
		t.at = now + max(pause, pauseAfter(e, 1))
	}
	return t
}

// A Sight is what the provider has shown of a group's addresses since the peer went missing.
type Sight struct {
	// Here means that it delivers some of them to this node.
	Here bool
	// MayAsk means that the API answers, and that this node has a turn.
	MayAsk bool
	// Vacant means that no machine has them. A stranger may be an operator's replacement for a broken pair.
	Vacant bool
	// Lost means that this node has had its turn, and that all of them have gone to the peer.
	Lost bool
}

func (t turn) sight() Sight {
	if !t.apart {
		return Sight{}
	}
	withPeer := t.place == placePeer && t.repeated()
	unassigned := t.vacant && t.place == placeNowhere
	return Sight{Here: t.here, MayAsk: t.reached && t.mayAsk(), Vacant: unassigned, Lost: t.used && withPeer}
}

func (s Sight) and(o Sight) Sight {
	return Sight{Here: s.Here || o.Here, MayAsk: s.MayAsk || o.MayAsk, Vacant: s.Vacant && o.Vacant, Lost: s.Lost && o.Lost}
}
