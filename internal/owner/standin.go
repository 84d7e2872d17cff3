package owner

import (
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

// standIn is the loop's state for a lease from the LAN tie-breaker of a pair. Such a lease needs no
// leadership, and can outlast a term.
type standIn struct {
	active bool // Standing.StandIn of the latest iteration
	took   bool // this node's own period began under such a lease
	// unrecorded is the history entry of that takeover, until this node leads and can commit it.
	unrecorded *state.Move
}

// mayOwn reports whether this node has a role in which it can have a lease.
func mayOwn(s group.Standing) bool { return s.Leading || s.StandIn }

// continues reports whether a stand-in has reached a new term while its addresses kept answering.
func (o *Owner) continues(in ownInputs) bool {
	_, open := o.cfg.Gate.Term()
	return o.standIn.active && open && o.cfg.Sink.until() > in.now
}

// recordStandIn writes the waiting history entry once this node leads.
func (o *Owner) recordStandIn(term uint64) {
	if o.standIn.unrecorded == nil || !o.cfg.Group.Standing().Leading {
		return
	}
	move := *o.standIn.unrecorded
	move.Term, o.standIn.unrecorded = term, nil
	o.cfg.Record(move)
}
