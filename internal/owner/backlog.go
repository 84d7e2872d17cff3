package owner

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// A Backlog keeps what this node knows for the history, until a leader has committed it. No method may block.
type Backlog interface {
	// Add takes the entry of a takeover that this node cannot commit now.
	Add(state.Move)
	// Last returns a group's newest such entry.
	Last(group string) (state.Move, bool)
	// LostCarrier says that this node had no carrier when the period ended that an entry began.
	LostCarrier(began state.Move)
}

// UseBacklog must be called before Run. Without it, the loop forgets the entries that it cannot commit.
func (o *Owner) UseBacklog(b Backlog) { o.periods.backlog = b }

// closePeriod gives the backlog what the history lacks about this node's last period, which has ended.
func (o *Owner) closePeriod() {
	p := &o.periods
	if !p.open || p.backlog == nil {
		return
	}
	p.open = false
	if !p.recorded {
		p.upAt, p.recorded = max(p.upAt, p.began), true
		p.entry = o.entryOf(p.start, policy.Coverage{})
		p.backlog.Add(p.entry)
	}
	if p.unplugged {
		p.backlog.LostCarrier(p.entry)
	}
}

// watchCarrier notes whether the carrier is lost at the end of a period. It does not look beyond the lapse,
// because notify_backup may then take the link down.
func (o *Owner) watchCarrier() {
	if o.state != owning && !o.lapse.active() {
		return
	}
	lost := !o.monitor.hasCarrier && o.monitor.unplugged > 0
	o.periods.unplugged = lost || o.lapse.active() && o.periods.unplugged
}

// withBacklog adds this node's last uncommitted takeover to a state, unless another node is known to have owned since.
func (o *Owner) withBacklog(s *state.State) *state.State {
	before := o.periods.previous.id
	if o.periods.backlog == nil || before != "" && before != o.cfg.Members.Self().NodeID {
		return s
	}
	own, exists := o.periods.backlog.Last(o.cfg.Name)
	if last, _ := s.LastMove(o.cfg.Name); !exists || !own.At.After(last.At) {
		return s
	}
	completed := *s
	completed.Moves = append(slices.Clip(s.Moves), own)
	return &completed
}
