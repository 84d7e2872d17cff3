package vrrpnet

import (
	"errors"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/vrrpcompat"
)

// ErrNotStarted is Status.Down until the router has tried to open its sockets.
var ErrNotStarted = errors.New("not started")

// Status is a snapshot of a Router. Its times are on CLOCK_BOOTTIME.
type Status struct {
	// State is the current state. Since and Reason say when and why the router entered it.
	State  vrrpcompat.State
	Since  time.Duration
	Reason string
	// Masters counts how often the router became master. A reader that sees the count change
	// between two Master states has missed a loss of mastership.
	Masters uint64
	// Until is the earliest time at which a router that heard our last advertisement
	// may take over; see Sink.Renew. Zero while not master.
	Until time.Duration
	// Announcements counts how often the master had to announce its addresses again because another
	// router claimed them.
	Announcements uint64

	Priority uint8
	Entitled bool
	// Willing is true for a hybrid router that is master, or would be if it were entitled.
	Willing bool
	// Other is the other router that is master, if any is known.
	Other *Speaker
	// LastHeard is the sender of the last valid advertisement with a priority above 0, or zero. Unlike Other, it
	// includes a master that this router preempts. Changed does not report it.
	LastHeard Speaker
	// LastResigned is when the last valid advertisement with priority 0 arrived, or zero.
	LastResigned time.Duration
	// Duplicate is a cluster member that also advertises while this node is entitled, or nil.
	Duplicate *Duplicate

	// Down is the reason why there is no socket, or nil.
	Down error
	// Interface, VMAC (or ""), Source and Destinations are those of the socket.
	Interface    string
	VMAC         string
	Source       netip.Addr
	Destinations []netip.Addr

	// Sent and NotSent count advertisements per destination. QueueFull is the part of NotSent that
	// found the send queue full. SendError is the error of the last send, or nil.
	Sent, NotSent, QueueFull uint64
	SendError                error
	// Received counts the received packets by outcome.
	Received vrrpcompat.Counters
	// Notes are problems with other routers' packets: at most 16, in no particular order.
	Notes []Note
}

// A Speaker is another router that is master.
type Speaker struct {
	Addr     netip.Addr
	Priority uint8
	Interval time.Duration
	HeardAt  time.Duration
}

// A Duplicate is a cluster member that advertises although it is not entitled.
type Duplicate struct {
	Addr  netip.Addr
	Since time.Duration
	Count uint64
}
