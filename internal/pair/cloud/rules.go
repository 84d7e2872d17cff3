// Package cloud gives a node of a pair leases while its peer is missing, by what the cloud provider shows.
// "The cloud" in ../DESIGN.md has the rules.
package cloud

import (
	"time"

	"github.com/raftvip/raftvip/internal/pair"
)

// A Role is what a node does for a group, what it could do, and what the provider has shown it.
type Role struct {
	// Empty means that the group has no addresses. Useless means that all of its services are down on this node.
	Empty, Owning, Fit, Useless bool
	// WorseFor is how long the operator's check has failed on this node, if it passed in the peer's last report.
	WorseFor time.Duration
	// EndLost is LocalEndpoint.Explains: this node is probably the one that is cut off.
	EndLost bool
	// Here, Outdated, Unseen, MayAsk, Vacant and Lost are those of schedule.Observation.
	Here, Outdated, Unseen, MayAsk, Vacant, Lost bool
	// Deleted is that of schedule.Observation too.
	Deleted string
}

// reportDelay is how much later than this node the peer may confirm and report the same failure of a check.
const reportDelay = 3 * time.Second

// FailedFirst reports whether this node's check failed while the peer was alive and passed it.
// A later failure may be a result of the peer's death, as with a backend on that machine.
func (r Role) FailedFirst(v pair.View) bool { return r.WorseFor > v.Silence+reportDelay }

// helps reports whether clients would gain if this node took the addresses.
func (r Role) helps(v pair.View) bool {
	servesWorse := r.FailedFirst(v) || r.EndLost
	return !r.Useless && (!servesWorse || r.Vacant)
}

// HeldBack reports whether only this node's own condition keeps it from replacing a silent peer.
func (r Role) HeldBack(v pair.View) bool {
	due := v.Silence >= v.Promise && !v.Blocked && r.MayAsk && !r.Here
	return due && !(r.Fit && r.helps(v))
}

// Apart reports whether a group has neither its peer's heartbeats nor a lease that the peer supports.
func Apart(v pair.View) bool { return v.Quiet() || v.OnLAN && !v.Backed }

type action int

const (
	standBy action = iota
	take
	keep
	yield
)

// decide returns what a node does for a group while it is Apart. watched is how long this process has seen
// that, so that its own pause does not pass for the peer's silence.
func decide(v pair.View, r Role, watched time.Duration) action {
	var (
		leased   = v.Backed || v.OnLAN
		peerHas  = r.Lost || v.Contested
		peerGone = v.Silence >= v.Promise && watched >= v.Pace
		// A leader without a lease steps down, so even a group without addresses needs one.
		wants = r.Here || r.MayAsk && r.helps(v) || r.Empty && v.Leading
	)
	switch {
	case peerHas && v.OnLAN:
		return yield
	case peerHas:
		return standBy
	case leased && (r.Owning || r.Fit):
		return keep
	case !leased && r.Fit && peerGone && wants:
		return take
	}
	return standBy
}
