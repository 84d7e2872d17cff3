package owner

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// standIn is the loop's state for a lease from the LAN tie-breaker of a pair. Such a lease needs no
// leadership, and can outlast a term.
//
// A stand-in cannot commit a history entry. writeTakeover therefore stores the entry in unrecorded, and recordStandIn commits it
// once this node leads and owns. The Backlog has the entry too, in case the period ends first.
//
// Invariant: unrecorded is nil unless took is set.
type standIn struct {
	active bool // Standing.StandIn of the latest iteration
	took   bool // this node's own period began under such a lease
	// crossed is set when the period has outlasted a term, until this node leads.
	crossed bool
	// unrecorded is the history entry of that takeover, until this node leads and can commit it.
	unrecorded *state.Move
}

// mayOwn reports whether this node has a role in which it can have a lease.
func mayOwn(s group.Status) bool { return s.Leading || s.StandIn }

// continues reports whether a stand-in has reached a new term while its addresses kept answering.
func (o *Owner) continues(in ownInputs) bool {
	_, open := o.cfg.Gate.Term()
	return o.standIn.active && open && o.cfg.Sink.until() > in.now
}

// recordStandIn writes the waiting history entry once this node leads.
func (o *Owner) recordStandIn(term uint64) {
	entryWaits := o.periods.recorded && (o.standIn.unrecorded != nil || o.standIn.crossed)
	if !entryWaits || !o.cfg.Group.Status().Leading {
		return
	}
	move := cmp.Or(o.standIn.unrecorded, outlasted(o.cfg.Members.State().Moves, o.cfg.Name, o.cfg.Members.Self().Name))
	o.standIn.unrecorded, o.standIn.crossed = nil, false
	if move != nil {
		entry := *move
		entry.Term = term
		o.cfg.Record(entry)
	}
}

// outlasted returns the entry of an owner that never stopped, if its peer has written the last one.
func outlasted(history []state.Move, group, self string) *state.Move {
	for _, m := range slices.Backward(history) {
		switch {
		case m.Group != group || m.Loss:
		case m.To == self:
			return nil
		default:
			return &state.Move{Group: group, From: m.To, To: self, Reason: cause.KeptServing.Text(self) + " the addresses while the nodes were apart"}
		}
	}
	return nil
}
