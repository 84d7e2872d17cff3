package policy

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

// A Coverage is how many of the group's addresses a node has up as the owner or, if it
// is not that, could put up by what is known. The zero value is a node of which
// nothing bad is known.
type Coverage struct {
	// Wanted is the number of addresses, Missing how many of them are not up, or are
	// known not to come up.
	Wanted  int `json:"wanted,omitempty"`
	Missing int `json:"missing,omitempty"`
	// Unlisted is how many of the missing addresses only another node's file has.
	Unlisted int `json:"unlisted,omitempty"`
	// Unplugged means that no address is on an interface with a carrier.
	Unplugged bool `json:"unplugged,omitempty"`
	// Reason names the addresses and what is in the way, such as "2001:db8::10:
	// permission denied". Empty if none is missing.
	Reason string `json:"reason,omitempty"`
}

// Excusing returns a complete coverage if only the awaited addresses are missing. An owner waits for those,
// because a move would end the connections that have outlasted a restart of the switch.
func (t Coverage) Excusing(awaited int) Coverage {
	if t.Missing > awaited {
		return t
	}
	return Coverage{}
}

// can says in words what the node could put up.
func (t Coverage) can() string {
	return fmt.Sprintf("can add %d of %d addresses (%s)", t.Wanted-t.Missing, t.Wanted, t.Reason)
}

// whyShort says which addresses the node lacks or would lack, as the reason of a move.
func (n Node) whyShort(owning bool) string {
	why, t := cause.CannotAdd, n.Coverage
	if owning {
		why = cause.AddressesDown
	}
	return why.Text(n.name(), fmt.Sprint(t.Wanted-t.Missing), fmt.Sprint(t.Wanted)) + " (" + t.Reason + ")"
}

// String says in words what the node could put up, "" if nothing is missing.
func (t Coverage) String() string {
	if t.Missing == 0 {
		return ""
	}
	return t.can()
}

// The pause after a failed takeover, before the node is taken to be as good as others
// again though nothing about it has changed. It doubles with each failure and
// starts again after a takeover that was complete for as long as the last pause.
const (
	MinRetryPause = 2 * time.Minute
	MaxRetryPause = time.Hour
)

// Takeovers remembers how this node's takeovers of one group ended, so that the group does
// not come back to a node that could not put all of its addresses up, as long as
// there is a better one. The zero value remembers nothing.
type Takeovers struct {
	owning bool
	failed Coverage // of the present period of ownership, or of the last; Missing 0 for none
	cause  string   // what failed is taken to depend on
	until  time.Duration
	pause  time.Duration // the last one
	whole  time.Duration // since when the addresses are all up, while owning; 0: they are not
}

// Update records the observation at now, and returns the coverage that counts for this node.
// seen is, while owning, which addresses are not up and have not come up for a while;
// otherwise those that would not come up by what can be seen without trying. cause is
// any text that changes when what failed is worth another try.
func (t Takeovers) Update(now time.Duration, owning bool, cause string, seen Coverage) (Takeovers, Coverage) {
	if owning {
		if !t.owning {
			t.owning, t.failed, t.whole = true, Coverage{}, 0
		}
		switch {
		case seen.Missing > 0:
			t.failed, t.cause, t.whole = seen, cause, 0
		case t.whole == 0:
			t.whole = now
			t.failed = Coverage{}
		case now-t.whole >= t.pause:
			t.pause = 0
		}
		return t, seen
	}
	if t.owning {
		t.owning = false
		if t.failed.Missing > 0 {
			t.pause = min(max(2*t.pause, MinRetryPause), MaxRetryPause)
			t.until = now + t.pause
		}
	}
	switch {
	case t.failed.Missing == 0:
	case cause != t.cause:
		t.failed, t.pause = Coverage{}, 0
	case now >= t.until:
		t.failed = Coverage{}
	}
	if t.failed.Missing > seen.Missing {
		return t, t.failed
	}
	return t, seen
}
