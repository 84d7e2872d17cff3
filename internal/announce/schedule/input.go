package schedule

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
)

// Settings describe an announcer and the addresses that it handles for one instance.
type Settings struct {
	// Node is the name of this node, and Announcer the announcer's display name.
	Node, Announcer string
	Addresses       []netip.Addr
	Timing
	// ByAPI and ByProvider are those of api.Announcer.
	ByAPI, ByProvider bool
	// RemovesFirst means that a move leaves some address unassigned for a while. Lags is message.Lags.
	RemovesFirst, Lags bool
	// Listens means that an ensure request opens a port, which only a release closes.
	Listens bool
}

// Timing has the time limits of an announcer.
type Timing struct {
	// Timeout limits a request. Verify is the interval between reads, and Preflight that between preflight checks.
	Timeout, Verify, Preflight time.Duration
	// Retry, if not 0, is the longest interval between attempts, unless the network asks for more.
	Retry time.Duration
}

// An Input is a Configure, Lease, Tick, Reply, CheckNow or DriverExit.
type Input interface{ isInput() }

// Configure gives the current settings. It is the first input, and a Lease follows it.
type Configure struct {
	Settings
	// Replaced means that the driver or the addresses have changed, which voids earlier answers.
	Replaced bool
	// BesideChanged means that message.Request.Beside has changed.
	BesideChanged bool
}

// Lease gives this node's current ownership of the addresses.
type Lease struct {
	// Epoch is the Raft term of the ownership, or 0 if this node is not the owner. Until is the end of the lease.
	Epoch uint64
	Until time.Duration
	// Apart means that the peer is missing, and may be asking for the addresses too.
	Apart bool
}

// Tick asks for the requests that are due.
type Tick struct {
	// Removed means that the announcer is no longer configured. Owned means that the group's lease covers the instance.
	Removed, Owned bool
	// Useless means that this node could serve no client.
	Useless bool
	// Peers has the announcers of the other nodes that can own, by node name.
	Peers map[string][]api.Announcer
}

// Reply gives the driver's answer to a Request.
type Reply struct {
	To Request
	message.Answer
	Took time.Duration
	// Clock is the time of day, for the report.
	Clock time.Time
	// Jitter is a random number from 0 to 1. It spreads the routine requests of many nodes.
	Jitter float64
}

// CheckNow is an operator's request for a preflight check.
type CheckNow struct{}

// DriverExit says that the driver has exited. Its announcements may have ended with it.
type DriverExit struct{}

func (Configure) isInput()  {}
func (Lease) isInput()      {}
func (Tick) isInput()       {}
func (Reply) isInput()      {}
func (CheckNow) isInput()   {}
func (DriverExit) isInput() {}

// An Output is what the caller must do after a step.
type Output struct {
	// Send has the requests for the driver. Each needs a Reply.
	Send []Request
	// Wait, after a Tick, is the longest delay until the next Tick.
	Wait time.Duration
	// NewRound means that the open requests with Request.InRound are obsolete.
	NewRound bool
	// Stale means that a Reply was ignored.
	Stale bool
	// Moved is set once in each epoch, when the history can record that the move took MoveTook.
	Moved    bool
	MoveTook time.Duration
}

// A Purpose says why a request is sent.
type Purpose int

// The purposes of requests.
const (
	// ForOwner is an owner's ensure, observe or release request.
	ForOwner Purpose = iota + 1
	// ForPoll reads the holder while this node may not ask for the addresses.
	ForPoll
	ForPreflight
	// ForNames reads the provider's names for this machine, which the peer needs.
	ForNames
)

// A Request is due for the driver.
type Request struct {
	Purpose Purpose
	Verb    message.Verb
	Epoch   uint64

	// The state at the time of sending, by which Step recognises a stale reply.
	round, revision, checkRevision uint64
	apart                          bool
}

// InRound reports whether the next round makes the request obsolete.
func (r Request) InRound() bool { return r.Purpose == ForOwner || r.Purpose == ForPoll }
