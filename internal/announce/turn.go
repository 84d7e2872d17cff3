package announce

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// This file has the rules Ask once and Look of "The cloud" in internal/pair/DESIGN.md. It is pure.

const (
	// missesToLose is how many reads in a row must show the addresses elsewhere. A single one may be stale.
	missesToLose = 2
	// reachAgain is the longest pause of a node that needs the API in order to take over.
	reachAgain = 5 * time.Second
)

// A turn keeps two nodes that do not hear each other from moving the addresses back and forth.
type turn struct {
	// apart is set while the peer is missing under tiebreak cloud.
	apart bool
	// since is when this node's ownership began. used means that it has got the addresses since.
	since time.Duration
	used  bool
	look
}

// A look is what a node reads from the provider while it may not ask.
type look struct {
	asked bool
	at    time.Duration
	count int // since the result last changed
	// reached means that the API has answered the last request.
	reached, here bool
	misses        int
}

// follow applies whether the peer is missing. delivered means that the provider has confirmed this owner.
func (t turn) follow(now time.Duration, apart, delivered bool, timeout time.Duration) turn {
	if apart && !t.apart {
		t.used = t.used || delivered && now-t.since >= timeout
		t.look = look{asked: t.asked, here: delivered}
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
	t.look = look{asked: t.asked, at: now + firstPause, reached: true, here: true}
	return t
}

// onlyLooks reports whether reads replace the schedule's requests.
func (t turn) onlyLooks(owns bool) bool { return t.apart && (t.used || !owns) }

// looked applies the answer to a read. The pauses grow to verify, which suits the provider's rate limit.
func (t turn) looked(now time.Duration, a message.Answer, verify time.Duration) turn {
	t.asked, t.reached = false, a.OK || a.Error.Class.Passing()
	if a.OK {
		if a.Here != t.here {
			t.count = 0
		}
		if t.here, t.misses = a.Here, t.misses+1; a.Here {
			t.misses = 0
		}
	}
	t.count++
	pause := doubled(firstPause, t.count, verify)
	switch {
	case a.OK:
	case a.Error.Class == message.Retryable && !t.used:
		pause = min(pause, reachAgain)
	default:
		pause = max(pause, pauseAfter(a.Error, 1))
	}
	t.at = now + pause
	return t
}

// A Sight is what the provider has shown of a group's addresses since the peer went missing.
type Sight struct {
	// Here means that it delivers some of them to this node.
	Here bool
	// MayAsk means that the API answers, and that this node has not had its turn.
	MayAsk bool
	// Lost means that this node has had its turn, and that all of them have gone elsewhere.
	Lost bool
}

func (t turn) sight() Sight {
	if !t.apart {
		return Sight{}
	}
	return Sight{Here: t.here, MayAsk: t.reached && !t.used, Lost: t.used && t.misses >= missesToLose}
}

func (s Sight) and(o Sight) Sight {
	return Sight{Here: s.Here || o.Here, MayAsk: s.MayAsk || o.MayAsk, Lost: s.Lost && o.Lost}
}
