package owner

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// A switch that restarts takes the carrier from all nodes, and its ports neither drop nor return together.
// The rules in this file leave the group with its owner then, because a move would end the open connections.

const (
	// previousOwnerWithin is how long a standby whose link has returned leaves the group to the previous owner.
	previousOwnerWithin = 3 * time.Second
	// peersLossWithin is how long an owner in fault waits to hear that its successor has lost a link too.
	// It is short, because a pulled cable costs that time.
	peersLossWithin = 50 * time.Millisecond
)

// justReplugged is the entry in View.Faults of a standby that lets the previous owner go first.
const justReplugged = "its link has only just returned"

// linksDown counts a group's links without a carrier. The two counts have different sources, and either can change first.
type linksDown struct{ withAddresses, tracked int }

// A replug follows the carriers of a group's links.
type replug struct {
	down linksDown
	// lostAt is when a link last went down, and back means that one has returned since.
	lostAt time.Duration
	back   bool
	// waited adds up the times since a return, until the instant at. A link that flaps thus does not begin the wait anew.
	waited, at time.Duration
}

func (r replug) follow(now time.Duration, down linksDown) replug {
	if r.back {
		r.waited += now - r.at
	}
	switch {
	case max(down.withAddresses, down.tracked) > max(r.down.withAddresses, r.down.tracked):
		r.lostAt, r.back = now, false
	case down.withAddresses < r.down.withAddresses, down.tracked < r.down.tracked:
		r.back = true
	}
	r.down, r.at = down, now
	return r
}

// turnOf returns how much longer the standby self leaves the group to the previous owner.
func (r replug) turnOf(previous, self policy.Node) (replug, time.Duration) {
	var (
		hasLeft     = previous.ID == "" || previous.Self || previous.Drained || previous.IsStopping()
		hasAllLinks = previous.Coverage.Missing == 0 && len(previous.Failures.Names(policy.Link)) == 0
		isServing   = previous.Owning && hasAllLinks && previous.ReportAge < r.at-r.lostAt
	)
	if hasLeft || isServing {
		r.back, r.waited = false, 0
	}
	if !r.back {
		return r, 0
	}
	// The takeover must still come before that of keepalived, whose backup listens for the master-down interval.
	limit := min(previousOwnerWithin, cmp.Or(self.MasterDown*5/6, previousOwnerWithin))
	return r, max(limit-r.waited, 0)
}

// graceLeft returns how much longer an owner keeps the group although it has lost a link. timeout is the heartbeat timeout.
func (r replug) graceLeft(now, timeout time.Duration, inFault bool) time.Duration {
	grace := min(timeout, AddressTimeout)
	if inFault {
		grace = min(timeout, peersLossWithin)
	}
	if r.back || r.down == (linksDown{}) {
		return 0
	}
	return max(r.lostAt+grace-now, 0)
}

// awaitPreviousOwner returns how much longer this node must not take over.
func (o *Owner) awaitPreviousOwner(s *state.State, placed Resolved) (left time.Duration) {
	o.replug = o.replug.follow(o.cfg.Now(), linksDown{o.monitor.unplugged, placed.TrackedDown})
	if !o.replug.back {
		return 0
	}
	var previous policy.Node
	nodes := o.candidates(s)
	listensAnyway := o.cfg.Routed != nil && o.cfg.Routed()
	if i := slices.IndexFunc(nodes, func(n policy.Node) bool { return n.ID == o.periods.latest.id }); i >= 0 && !listensAnyway {
		previous = nodes[i]
	}
	o.replug, left = o.replug.turnOf(previous, selfIn(nodes))
	return left
}
