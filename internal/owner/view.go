package owner

import (
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
)

// A View is a snapshot of the ownership loop's state, for other goroutines.
type View struct {
	Owning        bool
	Why           string        // why this node owns the group, or does not
	Since         time.Duration // when Owning last changed, as boottime.Now
	LastIteration time.Duration // last loop iteration, as boottime.Now; 0 before the first
	Faults        []string      // why this node cannot own, excluding failed health checks
	// Outage is the part of the group that this node must not own. It may own the rest.
	Outage policy.Outage
	// Owner and Term are the node ID and term of the last owner known to this node. Both are zero
	// if no owner is known.
	Owner string
	Term  uint64
	// FirstTerm is the term in which this node last became the owner. A lapse does not change it.
	FirstTerm uint64
	// GraceUntil is when this node stops waiting for its lapsed lease, as boottime.Now, or 0.
	GraceUntil time.Duration
	// Lapsed is that of Report.
	Lapsed bool
	// Announced is set when this node owns the group and every address that can come up is up and
	// announced.
	Announced bool
	// Postponed is set while this owner holds back a hand-over, as for a service that its hook restarts.
	Postponed bool
	// Pinned is set while this node leads because an operator moved the group to it.
	Pinned bool
	// Successor is zero unless this node owns.
	Successor Successor
	// Version and ListVersion identify the state whose addresses were last passed to the Keeper.
	Version, ListVersion uint64
	// Addresses are those addresses. The caller must not modify them.
	Addresses []vip.Address
	// Unrecorded is the takeover of a stand-in that could not be written to the history yet, or nil.
	Unrecorded *state.Move
}

// Holds reports whether this node owns the group, or keeps its silenced addresses because the lease
// may return. Routes and hooks follow Holds. Anything that answers clients needs the lease.
func (v View) Holds(now time.Duration) bool { return v.Owning || now < v.GraceUntil }

// FaultsOf returns the reasons why this node cannot own an instance. checks are the faults that the
// health checks report for the group.
func (v View) FaultsOf(instance string, checks []string) []string {
	switch {
	case v.Outage.Addresses == 0:
		return slices.Concat(checks, v.Faults)
	case slices.Contains(v.Outage.Instances, instance):
		return append([]string{v.Outage.Reason}, v.Faults...)
	}
	return v.Faults
}

// differs reports whether observers that have seen old must be woken for v. A takeover is withheld
// until the addresses are announced, so that observers do not take CPU time from the announcement.
func (v View) differs(old View) bool {
	if v.Owning && !v.Announced {
		return false
	}
	newOwner := v.Owning != old.Owning || v.Owner != old.Owner || v.Term != old.Term
	newRole := old.LastIteration == 0 || newOwner || v.GraceUntil != old.GraceUntil
	newAddresses := v.Owning && (v.Version != old.Version || v.ListVersion != old.ListVersion)
	newFaults := !slices.Equal(v.Faults, old.Faults) || !slices.Equal(v.Outage.Instances, old.Outage.Instances)
	return newRole || newAddresses || newFaults
}

// A publisher holds the latest View and wakes the observers that wait for a newer one.
type publisher struct {
	mu       sync.Mutex
	latest   View
	notified View // the view when changed was last closed
	changed  chan struct{}
}

// notify wakes the observers if the view has changed for them. The loop calls it at the end of an
// iteration, after all urgent work.
func (v *publisher) notify() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest.differs(v.notified) {
		v.notified = v.latest
		close(v.changed)
		v.changed = make(chan struct{})
	}
}

// iterated records that the loop is alive.
func (v *publisher) iterated(now time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.latest.LastIteration = now
}

func (o *Owner) setView(why string, faults []string) {
	o.views.mu.Lock()
	defer o.views.mu.Unlock()
	now, since := o.cfg.Now(), o.views.latest.Since
	if o.views.latest.Owning != (o.state == owning) {
		since = now
	}
	o.views.latest = View{
		Owning: o.state == owning, Why: why, Since: since, LastIteration: now, Faults: faults, Outage: o.outage,
		Owner: o.periods.latest.id, Term: o.periods.latest.term, Announced: o.state == owning && o.periods.upAt > 0,
		Version: o.version, ListVersion: o.listVersion, FirstTerm: o.periods.firstTerm, GraceUntil: o.lapse.until, Lapsed: o.lapse.stoodIn,
		Addresses: o.addresses, Unrecorded: o.standIn.unrecorded, Postponed: o.damping.decision.Postponed, Pinned: o.leader.pinned,
	}
	if o.state == owning {
		o.views.latest.Successor = o.leader.successor
	}
}

// View returns the latest decision of the loop.
func (o *Owner) View() View {
	o.views.mu.Lock()
	defer o.views.mu.Unlock()
	return o.views.latest
}

// Changed returns a channel that is closed when the owner, the term, the faults or an owner's
// replicated state change. Call it before View, so that no change is missed.
func (o *Owner) Changed() <-chan struct{} {
	o.views.mu.Lock()
	defer o.views.mu.Unlock()
	return o.views.changed
}
