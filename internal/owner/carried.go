package owner

import "time"

// A Carried is the ownership of this node's last process, whose addresses the kernel still answers for.
type Carried struct {
	// Term, FirstTerm and Pinned are those of that process's View.
	Term, FirstTerm uint64
	Pinned          bool
	// Until is when the addresses fall silent, as Config.Now.
	Until time.Duration
}

// Continue makes the loop begin in a lapse, so that it keeps the addresses and resumes without a transition. Like any
// lapse, it permits nothing. Call it before Run.
func (o *Owner) Continue(c Carried) {
	now := o.cfg.Now()
	o.lapse = lapse{term: c.Term, since: now, until: c.Until, pinned: c.Pinned, carried: true}
	o.periods = periods{
		latest: period{id: o.cfg.Members.Self().NodeID, term: c.Term, last: c.Until},
		term:   c.Term, firstTerm: c.FirstTerm, began: now, upAt: now, recorded: true, stopReason: "the daemon was restarted",
	}
}
