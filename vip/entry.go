package vip

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// An entry is one address that is wanted or still held. The Run goroutine and the event watcher
// write it, with Keeper.mu held.
type entry struct {
	h          *Holding
	want       Address
	listed     bool          // the address is in the Holding's list
	unlistedAt time.Duration // when it was last removed from the list
	// next is another entry of the same address, on another link or in another Holding. rival is
	// set if several Holdings have one.
	next  *entry
	rival bool

	kernel   placement
	foreign  foreignCopy
	lost     lossState
	retry    retryState
	announce announceState
	defence  defenceState
	report   reportedState
}

// placement is how an address is configured in the kernel.
type placement struct {
	// placed means that the Keeper added the address and it has not been removed since. It was
	// added at at, in the given form, for the wanted configuration spec.
	placed bool
	at     linkAddr
	form   KernelAddress
	spec   Address
	// borrowed means that a foreign copy at at serves instead.
	borrowed bool
	// requeuedAt is when the address was last moved behind the link's other addresses.
	requeuedAt time.Duration
	coverage   coverage
}

// foreignCopy describes another program's copy of an address on the wanted link.
type foreignCopy struct {
	prefix netip.Prefix // invalid if there is no copy
	silent bool         // the copy is armed, and the guard works on its link
	mute   string       // why the kernel does not use the copy
	// at is where a copy was last seen. That link may have been renamed since.
	at linkAddr
}

// lossState tracks an address that left the kernel without the Keeper deleting it.
type lossState struct {
	missing   bool // the address is lost and has not been added again
	why       string
	untracked bool // the address has NoTrack, so it is not added again
	readded   uint64
	readdedAt time.Duration
	removals  removalTracker
}

// retryState is the backoff of failed changes of an address.
type retryState struct {
	lastErr error
	backoff time.Duration
	at      time.Duration // no attempt before this time
	// deleteFailures counts consecutive failed deletions. Above 0, the state is StateRemoving.
	deleteFailures int
}

// announceState is the schedule and the results of an address's announcements.
type announceState struct {
	moved     bool          // the address came from another Holding and must be announced
	burst     burst         // the latest burst
	byReply   bool          // the next gratuitous ARP is a reply
	fullAt    time.Duration // time of the latest burst that was sent in full, or 0
	secondAt  time.Duration // time of the second burst, or 0
	refreshAt time.Duration // time of the next refresh, or 0
	echo      echoState
	result    announceResult
}

// echoState is the progress through echoes after a burst.
type echoState struct {
	from  time.Duration // start of the burst
	index int           // index of the next echo
	at    time.Duration // time of the next echo, or 0
}

// announceResult records the announcements that were sent or failed.
type announceResult struct {
	sent      uint64
	sentAt    time.Duration
	err       error
	failures  int // consecutive failures, the last at failedAt
	failedAt  time.Duration
	busySince time.Duration // since when the transmit queue has been full, or 0
}

// defenceState tracks the announcements that answer address conflicts.
type defenceState struct {
	dueAt  time.Duration // time of the next answer, or 0
	count  uint64
	lastAt time.Duration
}

// reportedState is the state of an address as Status shows it.
type reportedState struct {
	state   State
	why     string
	since   time.Duration
	noGuard bool // the address waits for the guard, not for the lease
}

func (e *entry) ip() netip.Addr { return e.want.Prefix.Addr() }

// addr returns the address that identifies e on this node.
func (e *entry) addr() netip.Addr { return e.want.Addr() }

// serves reports whether the address at e.kernel.at is to be announced.
func (e *entry) serves() bool { return e.kernel.placed || e.kernel.borrowed }

// setState sets the reported state and its reason, and reports whether either changed.
func (e *entry) setState(s State, why string, now time.Duration) bool {
	e.report.noGuard = false
	if e.report.state == s && e.report.why == why {
		return false
	}
	if e.report.state != s {
		e.report.since = now
	}
	e.report.state, e.report.why = s, why
	return true
}

// failed records a failed attempt and when to retry. It reports whether the error differs from the
// previous one, and so is worth logging.
func (r *retryState) failed(err error, now time.Duration) (first bool) {
	first = r.lastErr == nil || r.lastErr.Error() != err.Error()
	r.lastErr = err
	r.backoff = backoff.Next(r.backoff, minBackoff, maxBackoff)
	r.at = now + r.backoff
	return first
}

func (r *retryState) succeeded() { r.lastErr, r.backoff, r.at = nil, 0, 0 }
