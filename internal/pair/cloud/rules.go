// Package cloud gives a node of a pair leases while its peer is missing: by what the cloud provider shows, or
// under tiebreak routed by the peer's silence alone. "The cloud" and "Routed pairs" in ../DESIGN.md have the rules.
package cloud

import (
	"cmp"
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
	// Routed means that there is no provider to ask.
	Routed bool
	// Outdone means that this node serves worse than its peer did by its last report. It matters only if Routed.
	Outdone bool
	// Rival is the claim that the peer has sent within the last timeout, or nil. LowerID breaks a tie with it.
	Rival   *Claim
	LowerID bool
	// Age is how long this process has watched the groups.
	Age time.Duration
	// ListensFrom is when the interface towards the peer last returned or the file's start-up delay ends, or 0.
	ListensFrom time.Duration
	Traffic     Traffic
}

// Traffic is what has arrived from other machines for a group's addresses, or with Addressless for this machine.
type Traffic struct {
	// Counted means that the node can see that.
	Counted, Addressless bool
	// Arrived counts the seconds in which something has arrived. Answered counts those in which the node has sent from
	// the addresses, or with Addressless has accepted a connection.
	Arrived, Answered int
}

// A Claim tells the peer of a routed pair that a node stands in. It does not need Raft, whose election a disk may hold up.
type Claim struct {
	// Incumbent means that the node has owned ever since its peer supported it, and has served no worse.
	Incumbent bool `json:"incumbent,omitempty"`
	Leading   bool `json:"leading,omitempty"`
	// Reached is the number of seconds in which the node has answered clients as the owner, since it has missed its peer.
	// For a group without addresses it is 1 if the node was not cut off. It never falls, so both nodes cannot yield to older claims.
	// It is compared only if both nodes have Counted it.
	Reached int  `json:"reached,omitempty"`
	Counted bool `json:"counted,omitempty"`
}

// losesTo reports whether this node must yield. The node that clients have reached for longer has most of their writes.
// Otherwise the peer may only have been cut off, so the older owner stays. Any other leader yields, as it does when it learns of the stand-in from its replies.
func (own Claim) losesTo(rival Claim, lowerID bool) bool {
	switch {
	case own.Counted && rival.Counted && own.Reached != rival.Reached:
		return own.Reached < rival.Reached
	case own.Incumbent != rival.Incumbent:
		return rival.Incumbent
	case own.Leading != rival.Leading:
		return own.Leading
	}
	return !lowerID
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
	// resign ends the lease of a node that cannot own.
	resign
)

const (
	// insistWithin is how long a leader that may outrank its peer waits for its peer to yield. Its claim needs TCP, and the heartbeats do not.
	insistWithin = 5 * time.Second
	// listenAtLeast is how long a node listens under a shorter timeout. Its peer needs that time to connect.
	listenAtLeast = 2 * time.Second
)

// An absence is what a node has seen of one group since its peer has been unheard.
type absence struct {
	// since is when this process first saw that, so that its own pause does not pass for the peer's silence.
	since time.Duration
	// incumbent is Claim.Incumbent.
	incumbent bool
	// contestedAt is when the peer began to reply as a stand-in, or 0.
	contestedAt time.Duration
	// unfitAt is when this node last could not own, or 0.
	unfitAt time.Duration
	// traffic is that of the last step, and reached is Claim.Reached.
	traffic Traffic
	reached int
	// arrived and answered are the parts of Traffic that have fallen into this node's ownership.
	arrived, answered int
	// receivedAt is when something first arrived, or 0.
	receivedAt time.Duration
	// hadClients means that the node was the owner when the absence began.
	hadClients bool
}

func absenceAt(now time.Duration, v pair.View, r Role) absence {
	return absence{since: now, incumbent: v.Backed, hadClients: v.Backed, traffic: r.Traffic}
}

func (a absence) step(now time.Duration, v pair.View, r Role) absence {
	a.incumbent = a.incumbent && (v.Backed || v.OnLAN) && r.Owning && !r.Outdone
	a.contestedAt = cmp.Or(a.contestedAt, now)
	if !v.Contested {
		a.contestedAt = 0
	}
	if r.unfit() {
		a.unfitAt = now
	}
	return a.count(now, v, r)
}

func (r Role) unfit() bool { return !r.Empty && !(r.Fit && r.MayAsk) }

// count follows Claim.Reached.
func (a absence) count(now time.Duration, v pair.View, r Role) absence {
	if r.Traffic.Arrived > a.traffic.Arrived {
		a.receivedAt = cmp.Or(a.receivedAt, now)
	}
	if r.Owning {
		a.arrived += r.Traffic.Arrived - a.traffic.Arrived
		a.answered += r.Traffic.Answered - a.traffic.Answered
	}
	a.traffic = r.Traffic
	// A node that was cut off receives again shortly before it meets its peer.
	meets := v.Contested || r.Rival != nil || !v.Quiet()
	// The replies to a stand-in's own hook show no client, and must not outrank an idle owner.
	mayServe := a.hadClients || a.answered > 0
	switch {
	case !r.Traffic.Addressless:
		a.reached = min(a.arrived, a.answered) // a firewall drops what has arrived, and a stale socket sends unasked
	case mayServe && !meets && a.receivedAt != 0 && now-a.receivedAt >= listenFor(v):
		a.reached = 1
	}
	return a
}

func (a absence) claim(v pair.View) Claim {
	return Claim{Incumbent: a.incumbent, Leading: v.Leading, Reached: a.reached, Counted: a.traffic.Counted}
}

// listenFor is the time in which a node of a routed pair hears a peer that it can reach. It may be elected meanwhile,
// and only the replies to its first heartbeat show a stand-in.
func listenFor(v pair.View) time.Duration { return max(v.Promise+v.Pace, listenAtLeast) }

// decide returns what a node does for a group while its peer is unheard.
func decide(now time.Duration, v pair.View, r Role, a absence) action {
	var (
		leased    = v.Backed || v.OnLAN
		insists   = r.Routed && leased && (a.incumbent || a.reached > 0) && now-a.contestedAt < insistWithin
		outranked = r.Rival != nil && !v.Backed && a.claim(v).losesTo(*r.Rival, r.LowerID)
		peerHas   = r.Lost || v.Contested && !insists || outranked
		// No provider shows a node that its peer serves, and its own fault may have caused the silence. So it listens first, as a VRRP backup does.
		ableFrom = max(a.unfitAt, r.ListensFrom)
		listens  = r.Routed && (r.Age < listenFor(v) || ableFrom != 0 && now-ableFrom < listenFor(v))
		peerGone = v.Silence >= v.Promise && now-a.since >= v.Pace && !listens && r.Rival == nil
		// A leader without a lease steps down, so even a group without addresses needs one.
		wants = r.Here || r.MayAsk && r.helps(v) || r.Empty && v.Leading
	)
	switch {
	case peerHas && v.OnLAN:
		return yield
	case peerHas:
		return standBy
	case r.Routed && v.OnLAN && !r.Owning && !r.Empty && !r.Fit: // or it would own again without listening
		return resign
	case leased && (r.Owning || r.Fit):
		return keep
	case !leased && r.Fit && peerGone && wants:
		return take
	}
	return standBy
}
