// Package routed decides when the owner of a pair under tiebreak routed repeats its hooks. It is pure.
// "Routed pairs" in ../DESIGN.md has the reasons.
package routed

import "time"

// A Tenure is what a group's ownership loop does on this node.
type Tenure struct {
	Owning bool
	// Pauses means that the node could own, but has failed too often to preempt as soon as keepalived would.
	Pauses bool
}

// Hooks says how far a group's hooks have come on this node.
type Hooks struct {
	// Claiming means that this node's commands for MASTER have not ended, and Releasing the same of the commands with
	// which it gives the group up. Idle means that its hooks know that it does not own, and that they have ended.
	Claiming, Releasing, Idle bool
	// Began and Ended belong to the owner's last command for MASTER.
	Began, Ended time.Time
}

// Facts are what a node knows of one group.
type Facts struct {
	Tenure
	Hooks
	// Backed means that the peer supports this node's lease, and Follows that this node hears the peer as the leader.
	Backed, Follows bool
	// StandsIn means that the tie-breaker gives this node a lease.
	StandsIn bool
}

// A Doubt says that this node may have been the last to direct the network. The zero value is none.
//
// A doubt begins when the node's commands for MASTER do, or when it owns without its peer. It ends in two ways:
//
//   - The peer supports this node as the owner, and the commands have ended.
//   - The node does not own, its commands have ended, and it has asked the peer to repeat its own.
type Doubt struct {
	Open bool `json:"open"`
	// From and Until are the first and the last time at which the node owned without its peer, or zero.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// paused is Tenure.Pauses of the last step.
	paused bool
}

// Step returns the next state, and whether the peer must be asked now. Call Asked when the peer has confirmed.
func (d Doubt) Step(now time.Time, f Facts) (next Doubt, ask bool) {
	alone := f.Owning && f.StandsIn && !f.Backed
	// keepalived would preempt now, and its hook would correct a request of the owner that has failed unseen.
	forgoesPreemption := f.Pauses && !d.paused && !f.Owning
	d.paused = f.Pauses
	switch {
	case alone:
		if d.From.IsZero() {
			d.From = now
		}
		d.Open, d.Until = true, now
	case f.Owning && f.Backed:
		d = Doubt{Open: f.Claiming || d.Open && f.Releasing, paused: d.paused}
	case f.Claiming, forgoesPreemption:
		d.Open = true
	}
	return d, d.Open && f.Idle && f.Follows && !f.Owning && !f.StandsIn
}

// Asked returns the state after the peer has confirmed the request.
func (d Doubt) Asked() Doubt { return Doubt{paused: d.paused} }

// An Overlap is the time for which a node has owned without its peer. It has no instants, because the clocks may differ.
type Overlap struct {
	Lasted   time.Duration `json:"lasted,omitempty"`
	EndedAgo time.Duration `json:"ended_ago,omitempty"`
}

// Overlap returns the zero value if the node has not owned without its peer.
func (d Doubt) Overlap(now time.Time) Overlap {
	if d.From.IsZero() {
		return Overlap{}
	}
	return Overlap{Lasted: d.Until.Sub(d.From), EndedAgo: now.Sub(d.Until)}
}
