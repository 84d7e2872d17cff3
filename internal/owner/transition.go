package owner

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/vip"
)

// becomeOwner opens the gate for the term and brings the addresses up. If this node already owns in
// that term, it only applies changes of the address list.
func (o *Owner) becomeOwner(term uint64, why string, addrs []vip.Address, schedule vip.Schedule) {
	if !isOpenIn(o.cfg.Gate, term) {
		o.cfg.Gate.Open(term)
		o.cfg.Group.RefreshLease()
	}
	// Nothing that can block may come before this point, because the addresses are still down.
	o.cfg.Consent.Decide(true, false, o.outage.Instances)
	o.cfg.Keeper.Set(vip.Wanted{Own: true, Term: term, Addresses: addrs, Schedule: schedule})
	o.standIn.crossed = o.state == owning && (o.standIn.crossed || o.periods.term != term)
	if o.state != owning {
		o.recordInterrupted()
		o.closePeriod()
		o.state = owning
		o.periods.began, o.periods.previous = o.cfg.Now(), o.periods.latest
		o.periods.upAt, o.periods.recorded = 0, false
		o.periods.start, o.periods.open, o.periods.unplugged = o.circumstances(term), true, false
		o.monitor.missed = nil
		o.periods.latest = period{id: o.cfg.Members.Self().NodeID, term: term, last: o.cfg.Now()}
		o.standIn.took, o.standIn.unrecorded = o.standIn.active, nil
		if o.lapse.active() {
			o.resume(term)
		} else {
			o.periods.firstTerm = term
			o.cfg.Log.Log(context.Background(), LevelTransition, "owner", "transition", "standby to owner", "term", term, "reason", why)
		}
	}
	if o.periods.term != term { // a stand-in owns across terms
		o.periods.term, o.periods.latest = term, period{id: o.cfg.Members.Self().NodeID, term: term, last: o.cfg.Now()}
	}
	o.recordTakeover(term)
	o.recordStandIn(term)
}

// checkAddresses evaluates how many of the addresses are up on this node, or could be.
func (o *Owner) checkAddresses(addrs []vip.Address, unannounced map[netip.Addr]string) {
	if o.cfg.Links == nil {
		return
	}
	o.monitor.check(o.cfg.Now(), o.state == owning, addrs, unannounced, o.cfg.Links(), o.cfg.Keeper)
	o.watchCarrier()
}

// recordTakeover writes the history entry once each address is up or known to have failed.
func (o *Owner) recordTakeover(term uint64) {
	if o.periods.recorded {
		return
	}
	k := o.cfg.Keeper.Status()
	if !k.Applied {
		return
	}
	if o.periods.upAt == 0 && !coming(k.Addresses, o.cfg.Keeper.Waits) {
		o.periods.upAt = lastUp(k.Addresses, o.periods.began, o.cfg.Now())
	}
	coverage := o.unplaced.In(o.outage.In(o.monitor.failed(o.cfg.Now(), nil, nil, k.Addresses, o.cfg.Keeper.Waits)))
	if o.monitor.unsettled > 0 {
		return
	}
	if o.periods.upAt == 0 {
		o.periods.upAt = o.cfg.Now()
	}
	o.writeTakeover(term, coverage)
}

// recordInterrupted writes the history entry of a takeover that a lapse has interrupted. The history
// would otherwise show only the lapse, and not the move.
func (o *Owner) recordInterrupted() {
	interrupted := o.lapse.active() && !o.periods.recorded
	cannotCommit := o.standIn.took || o.standIn.active
	reasonIsLost := o.cfg.Group.HeardLeaders()[0].Term > o.lapse.term // a witness has led meanwhile
	if !interrupted || cannotCommit || reasonIsLost {
		return
	}
	if o.periods.upAt == 0 {
		o.periods.upAt = max(o.lapse.since, o.periods.began) // the lapse's entry has the rest of the gap
	}
	o.writeTakeover(o.lapse.term, policy.Coverage{})
}

// writeTakeover writes the history entry of this node's own period.
func (o *Owner) writeTakeover(term uint64, coverage policy.Coverage) {
	move := o.entryOf(o.circumstances(term), coverage)
	o.periods.recorded, o.periods.entry = true, move
	o.periods.unserved = len(selfIn(o.candidates(o.cfg.Members.State())).Failures.Down()) > 0
	if !o.standIn.took {
		o.cfg.Record(move)
		return
	}
	o.standIn.unrecorded = &move
	if o.periods.backlog != nil {
		o.periods.backlog.Add(move)
	}
}

// circumstances returns those of a takeover in a term, as they are now.
func (o *Owner) circumstances(term uint64) circumstances {
	r, ago := o.cfg.Group.LastRelease()
	return circumstances{term: term, at: time.Now(), state: o.cfg.Members.State(), release: r, releasedAt: o.cfg.Now() - ago, heard: o.cfg.Group.HeardLeaders()}
}

// entryOf builds the history entry of this node's own period.
func (o *Owner) entryOf(c circumstances, coverage policy.Coverage) state.Move {
	term, entry := c.term, o.explain(c)
	if coverage.Missing > 0 {
		entry.reason += fmt.Sprintf("; %d of %d addresses up; %s", coverage.Wanted-coverage.Missing, coverage.Wanted, coverage.Reason)
		o.cfg.Log.Error("not all addresses are up", "term", term, "up", coverage.Wanted-coverage.Missing, "wanted", coverage.Wanted, "reason", coverage.Reason)
	}
	if o.monitor.deliveredLater {
		if entry.kind == cause.Failure {
			entry.reason = withFailing(entry.reason, entry.gap)
		}
		entry.gap, entry.least = 0, 0
	}
	if speaksVRRP(c.state) {
		entry.least = 0 // a VRRP router outside the cluster may have served meanwhile
	}
	return state.Move{
		Group: o.cfg.Name, Term: term, From: entry.from, To: o.cfg.Members.Self().Name, At: c.at,
		Reason: entry.reason, Gap: entry.gap, GapLeast: entry.least,
	}
}

// shortStay is the longest ownership in which a service is not expected to start and to stop again.
const shortStay = 3 * time.Second

// failingFor returns how long this node can have owned with the failure for which it gives up, or 0.
func (o *Owner) failingFor(it *iteration) time.Duration {
	stay := it.now - o.periods.began
	switch {
	case it.was != owning:
		return unrecordedSilence(o.periods.latest, o.cfg.Members.Self().NodeID, o.cfg.Name, it)
	case o.periods.unserved && stay < shortStay && cause.Of(it.decision.Reason).ByService():
		return stay // even a service that was stopped on purpose has not served
	case it.decision.LastWorked.IsZero():
		return 0
	}
	return min(time.Since(it.decision.LastWorked), stay)
}

// lastUp returns when the last address came up, or now if none has since began. The loop learns of
// that later.
func lastUp(kept []vip.AddressStatus, began, now time.Duration) time.Duration {
	if len(kept) == 0 {
		return began
	}
	var last time.Duration
	for _, a := range kept {
		if a.Up() {
			last = max(last, a.Since)
		}
	}
	if last <= began {
		return now
	}
	return last
}

// explain collects the facts for the history entry of this takeover.
func (o *Owner) explain(c circumstances) summary {
	t := takeover{
		state: o.withBacklog(c.state), group: o.cfg.Name, self: o.cfg.Members.Self().NodeID, term: c.term, took: o.periods.began, arrived: o.periods.upAt,
		before: o.periods.previous, stopped: o.periods.stopReason, release: c.release, releasedAt: c.releasedAt, heard: c.heard,
		lease: lease.Length(c.state.Heartbeat.Counted()), standIn: o.standIn.took, now: c.at,
	}
	if o.cfg.Loss != nil {
		t.loss = o.cfg.Loss()
	}
	if o.cfg.Advice.Unguarded(o.periods.previous.id) {
		t.lease = -1 // only the expiry of the address lifetimes silences that node
	}
	return t.summarize()
}

// becomeStandby silences the addresses at once and has them deleted. VRRP resigns, unless another
// member takes over. failing is for the history.
func (o *Owner) becomeStandby(why string, failing time.Duration, addrs []vip.Address, schedule vip.Schedule, standing group.Status) {
	if o.state == owning {
		o.beginLapse(why)
	}
	if o.lapse.active() {
		o.endLapse(why)
		if s := o.standing(); s.Leading && s.LeaseUntil > o.cfg.Now() {
			// This node is still the leader, so only it can record that the group has no owner.
			o.cfg.Record(state.Move{Group: o.cfg.Name, Term: s.Term, From: o.cfg.Members.Self().Name, Reason: withFailing(why, failing)})
		}
	}
	o.cfg.Keeper.Set(vip.Wanted{Own: false, Addresses: addrs, Schedule: schedule})
	o.cfg.Consent.Decide(false, anotherLeads(standing), nil)
	o.closePeriod()
}
