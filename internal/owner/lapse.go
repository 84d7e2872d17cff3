package owner

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

// lapseGrace is how long silenced addresses, their routes and the hooks wait for a lost lease to
// return. It also delays notify_backup on an owner that is cut off, so it is short.
const lapseGrace = time.Second

// A lapse is the time after an owner has shut its gate in which it may still resume without a
// transition. It permits nothing: the node is a standby, and only decide opens the gate again. The
// zero value means no lapse.
//
// Only beginLapse and Continue start a lapse, and only resume and endLapse clear it. Owner lists those transitions.
//
// Invariants of an active lapse:
//   - Its fields do not change, so nothing extends the grace period.
//   - term equals periods.term.
//   - until is since plus lapseGrace with Config.Silent, and otherwise equals since. A carried lapse ends with the carried lease.
type lapse struct {
	term         uint64        // the term in which the node last owned
	since, until time.Duration // the start of the silence and the end of the grace period
	pinned       bool          // leadership.pinned of that term
	stoodIn      bool          // the lease was that of a stand-in
	rival        bool          // the node has stood in for a routed peer, which may have owned in the same term
	carried      bool          // the addresses answer under the lease of the last process
}

func (l lapse) active() bool { return l.until != 0 }

// superseded reports whether another node may have owned the group since the lapse began. A leader
// counts as an owner, because its report comes later than its addresses. A witness does not count
// if no term lies between its own and this node's. Nor does the peer of a stand-in, until its report
// says that it owns: a peer that returns is elected first, and then passes the group back.
func (l lapse) superseded(s *state.State, heard [2]group.HeardLeader, owns func(nodeID string, term uint64) bool) bool {
	return slices.ContainsFunc(heard[:], func(h group.HeardLeader) bool {
		switch {
		case l.rival && h.At > l.since, h.Term > l.term+1:
			return true
		case l.stoodIn:
			return h.Term >= l.term && h.At > l.since && owns(h.NodeID, h.Term)
		}
		return h.Term == l.term+1 && !s.Nodes[h.NodeID].Witness
	})
}

// followLease begins a lapse when the owner's lease has ended, and ends the lapse when there is no
// more reason to wait.
func (o *Owner) followLease(in ownInputs, s *state.State) {
	if o.state == owning {
		why := withoutLease(in)
		leasedInNewTerm := why == "" && in.standing.Term != o.periods.term
		if leasedInNewTerm && !o.continues(in) {
			why = "a new term has begun" // the election took place between two iterations
		}
		if why != "" {
			o.beginLapse(why)
		}
	}
	if o.lapse.active() && !o.mayResume(in.now, s) {
		o.endLapse(o.periods.stopReason)
	}
}

// mayResume reports whether this node could still end its lapse without a transition.
func (o *Owner) mayResume(now time.Duration, s *state.State) bool {
	inGracePeriod := o.cfg.Silent && now < o.lapse.until
	if !inGracePeriod || o.lapse.superseded(s, o.cfg.Group.HeardLeaders(), o.cfg.Advice.Owns) {
		return false
	}
	return !isUnfit(selfIn(o.candidates(s)))
}

// beginLapse silences the addresses and records that this node has stopped owning.
func (o *Owner) beginLapse(why string) {
	o.cfg.Gate.Shut()
	since := o.cfg.Now()
	if until := o.cfg.Sink.until(); until > 0 {
		since = min(since, until) // the kernel stopped answering then
	}
	o.state = standby
	o.periods.stopReason = why
	o.periods.latest.last, o.periods.latest.stoodIn = since, o.standIn.active
	o.lapse = lapse{term: o.periods.term, since: since, until: since, pinned: o.leader.pinned, stoodIn: o.standIn.active}
	o.lapse.rival = o.standIn.active && o.cfg.Routed != nil && o.cfg.Routed()
	if o.cfg.Silent {
		o.lapse.until += lapseGrace
	}
}

// endLapse completes the transition to standby.
func (o *Owner) endLapse(why string) {
	o.lapse = lapse{}
	o.cfg.Log.Log(context.Background(), LevelTransition, "not owner any more", "transition", "owner to standby", "reason", why)
}

// resume ends a lapse after which this node owns again.
func (o *Owner) resume(term uint64) {
	if !o.lapse.carried {
		o.cfg.Log.Log(context.Background(), LevelTransition, "the lease has returned; the addresses answer again",
			"term", term, "gap", RoundTime(o.cfg.Now()-o.lapse.since), "reason", o.periods.stopReason)
	}
	o.lapse, o.leader.since = lapse{}, o.cfg.Now()
	o.reannounce = reannouncer{} // the Keeper announces when the gate opens, and once is enough
}
