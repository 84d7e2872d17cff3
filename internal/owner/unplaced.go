package owner

import (
	"time"

	"github.com/raftvip/raftvip/internal/policy"
)

// unplaced is the part of Resolved.Unplaced that counts against this node.
type unplaced struct {
	policy.Outage
	// due is when more addresses begin to count, or 0.
	due time.Duration
}

// follow counts a new address of an owner only after AddressTimeout. The other nodes may lack its interface too,
// and need a moment to report that.
func (u *unplaced) follow(now time.Duration, owns bool, found policy.Outage) {
	switch grows := owns && found.Addresses > u.Addresses; {
	case grows && u.due == 0:
		u.due = now + AddressTimeout
	case !grows || now >= u.due:
		*u = unplaced{Outage: found}
	}
}
