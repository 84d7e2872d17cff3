package group

import "time"

// This file has the rule by which a lease outlives its process: "A restart in place" in cluster/DESIGN.md.

// A Carried is a lease that the kernel enforces on its own, from one process of a node to the next.
type Carried struct {
	// Term is the term of the lease, and Until its end on the clock of Options.Now. Nothing extends it.
	Term  uint64
	Until time.Duration
	// End silences everything that answers under the lease, and returns when that is done. It is called under
	// the lock of the group, before this node lets another one own. It may be called more than once.
	End func()
}

// carriedRound is how long a process that continues a lease collects pre-votes before it asks again. An
// ordinary round would outlast that lease.
const carriedRound = 200 * time.Millisecond

// Carry returns this leader's lease for Options.Carried of its next process, if the voters support it for at
// least that long. From then on the group calls end, which is Carried.End, and never only revokes at the Sink.
func (g *Group) Carry(least time.Duration, end func()) (_ Carried, ok bool) {
	return g.fence.carry(least, end)
}

func (f *fence) carry(least time.Duration, end func()) (_ Carried, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	until := f.untilLocked()
	// A stand-in must mark its replies until its lease ends, and the next process would not know that.
	if f.onLANLocked() || until <= f.now()+least {
		return Carried{}, false
	}
	f.endCarriedLocked() // an earlier one would otherwise be forgotten
	f.carried = Carried{Term: f.leading, Until: until, End: end}
	return f.carried, true
}

// continueLease makes the fence of a new process that of a leader that has not revoked its lease yet. Such a
// leader has promised nothing, so it need not wait before it campaigns.
func (f *fence) continueLease(c Carried) {
	if diskIsOlder := c.Term > f.newest; diskIsOlder || f.fencedOut != "" {
		c.End()
		return
	}
	f.carried = c
	f.promise.Lapse()
	f.heardAt = f.now() - f.promise.Length()
	f.longUntil = c.Until // this process may never see the timeout under which the lease began
}

// endCarriedLocked must be called before anything leaves this node that helps another one to own.
func (f *fence) endCarriedLocked() {
	if f.carried.End != nil {
		f.carried.End()
	}
	f.carried = Carried{}
}

// continues reports whether a carried lease runs, and this process has yet to be elected.
func (f *fence) continues() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.carried.Until > f.now() && f.leadingSince == 0
}
