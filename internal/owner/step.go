package owner

import (
	"context"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
)

// An iteration is what one pass of the loop has read, and when the next pass is due.
type iteration struct {
	ownInputs
	cluster *state.State
	placed  Resolved
	next    time.Duration
}

// dueIn makes the next iteration run after d at the latest.
func (it *iteration) dueIn(d time.Duration) { it.next = min(it.next, d) }

// handsOver reports whether a handover is due. Only a node with a lease starts one.
func (it *iteration) handsOver() bool { return it.handover && it.standing.LeaseUntil > it.now }

// step is one loop iteration: it reads all inputs once, decides and acts. It returns the time until the
// next iteration is due.
func (o *Owner) step(ctx context.Context) time.Duration {
	o.cfg.Beat()
	it := o.read()
	if o.outlivedLease(&it) {
		it = o.read()
	}
	o.followStanding(&it)
	o.planHandover(&it)
	role, why := decide(it.ownInputs)
	switch {
	case it.handsOver():
		o.handOverByPolicy(ctx, &it)
		return 10 * time.Millisecond
	case role == owning:
		if outdated := o.own(&it, why); outdated {
			return 0
		}
	case o.lapse.active() && withoutLease(it.ownInputs) != "":
		o.awaitLease(&it)
	default:
		o.becomeStandby(why, o.failingFor(&it), it.placed.Addresses, it.placed.Schedule, it.standing)
	}
	o.publish(&it, why)
	return max(it.next, time.Millisecond)
}

// read collects the inputs of an iteration, and reports this node's faults to the other members.
func (o *Owner) read() iteration {
	// Read the lease before the state. A leader has applied all earlier address lists of its group,
	// so a list read after the lease contains no address that was given to another group.
	standing := o.standing()
	s := o.cfg.Members.State()
	o.cfg.Consent.Follow(s, o.state == owning)
	placed := o.cfg.Addresses(s)
	o.setOutage(placed.Outage)
	o.unplaced.follow(o.cfg.Now(), o.state == owning, placed.Unplaced)
	if fault := o.cfg.Members.LogFault(); fault != "" {
		placed.Faults = append(placed.Faults, fault)
	}
	if o.leaving.Load() {
		placed.Faults = append(placed.Faults, Leaving)
	}
	if o.stopping.Load() && o.state != owning {
		placed.Faults = append(placed.Faults, policy.Stopping)
	}
	o.monitor.unreached, o.monitor.deliveredLater, o.monitor.unlisted = placed.Unreached, placed.DeliveredLater, placed.Unlisted
	o.checkAddresses(placed.Addresses, placed.Unannounced)
	o.periods.latest = heardOwner(o.periods.latest, s, o.cfg.Name, o.cfg.Group.HeardLeaders(), o.cfg.Advice.Owns)
	next := pollInterval
	if left := o.awaitPreviousOwner(s, placed); left > 0 {
		placed.Faults, next = append(placed.Faults, justReplugged), min(next, left)
	}
	o.publishReport(placed.Faults)
	o.noteLeaders()
	in := ownInputs{standing: standing, now: o.cfg.Now(), founded: s.Founded(), was: o.state}
	return iteration{ownInputs: in, cluster: s, placed: placed, next: next}
}

// outlivedLease reports whether the lease of an owner's iteration has ended only because it was read long ago, and a newer one runs.
// Starting or stopping hundreds of virtual routers takes longer than a lease lasts.
func (o *Owner) outlivedLease(it *iteration) bool {
	return o.state == owning && it.standing.LeaseUntil <= it.now && o.standing().LeaseUntil > it.now
}

// followStanding applies what has happened to the lease and the leadership since the last iteration.
func (o *Owner) followStanding(it *iteration) {
	o.followLease(it.ownInputs, it.cluster)
	o.standIn.active = it.standing.StandIn
	o.addresses = it.placed.Addresses
	if o.lapse.active() {
		it.was = owning
	}
	if leadershipChanged(o.leader.term, o.leader.leading, it.standing) {
		o.resetLeadership(it.standing, it.now)
	}
	// Since the last iteration, the gate may have been shut and other nodes may have owned.
	mayOpenGate := mayOwn(it.standing) && !isOpenIn(o.cfg.Gate, it.standing.Term)
	if mayOpenGate && len(it.cluster.Groups) > 0 {
		it.stray = strayOf(it.placed.Addresses, o.cfg.Keeper.Status().Addresses)
	}
}

func (o *Owner) resetLeadership(standing group.Status, now time.Duration) {
	o.leader = leadership{term: standing.Term, leading: standing.Leading, since: now}
	if !standing.Leading {
		return
	}
	o.leader.policy = policy.Elected(standing.Since)
	r, _ := o.cfg.Group.LastRelease()
	movedHereByOperator := r.Manual && r.To == o.cfg.Members.Self().NodeID && r.Term+1 == standing.Term
	o.leader.pinned = o.lapse.pinned || movedHereByOperator
}

// planHandover asks the policy. An owner's handover waits just after the loss of a link, and until those of other groups leave a slot.
func (o *Owner) planHandover(it *iteration) {
	if mayOwn(it.standing) && it.founded {
		o.logUnreachable(o.unreachablePeers(it.cluster))
		it.dueIn(o.advise(&it.ownInputs, it.cluster, it.placed.Awaited))
	}
	o.damping.decision = it.decision
	if left := o.replug.graceLeft(it.now, it.cluster.Heartbeat.Current, isUnfit(it.self)); left > 0 && it.handsOver() && o.state == owning {
		it.handover, it.waits = false, true
		it.dueIn(left)
	}
	needsSlot := it.handsOver() && o.state == owning
	if needsSlot && !o.slot.ready(it.now) {
		it.handover, it.waits = false, true
		it.dueIn(o.slot.waitingSince + slotWait - it.now)
	} else {
		o.slot.waitingSince = 0
	}
}

func (o *Owner) handOverByPolicy(ctx context.Context, it *iteration) {
	if it.was == owning && it.self.Drained && !brokenSelf(it.self) {
		o.awaitLog(ctx, it.decision.To)
	}
	if err := o.handOver(ctx, it.decision.To, withFailing(it.decision.Reason, o.failingFor(it)), false); err != nil {
		if !o.leader.relayFailed { // a witness refuses for as long as the lost node is dead
			o.cfg.Log.Warn("cannot hand over", "reason", it.decision.Reason, "error", err)
		}
		o.leader.relayFailed = it.decision.Relayed
		return
	}
	if it.was == owning {
		o.damping.patience.Left(it.now, it.self, it.decision)
	}
	o.yield()
}

// own takes or keeps the group. It reports whether it has waited, which outdates the iteration.
func (o *Owner) own(it *iteration, why string) (outdated bool) {
	if it.was != owning {
		o.damping.patience.Took(it.now, it.self)
	}
	took := o.state != owning
	if took {
		o.announcedAt.Store(int64(it.now))
		o.reannounce.held = ""
	}
	o.becomeOwner(it.standing.Term, why, it.placed.Addresses, it.placed.Schedule)
	if took && o.yield() {
		return true
	}
	expiry := it.standing.LeaseUntil
	reason := o.reannounce.check(it.now, o.unreachablePeers(it.cluster), expiry-it.now)
	if due, quiet := o.reannounce.schedule(reason, it.now, time.Duration(o.announcedAt.Load())); due != "" {
		o.Announce(due)
	} else if quiet > 0 {
		it.dueIn(quiet)
	}
	// The sink's timer already covers the expiry that the gates know.
	if left := expiry - o.cfg.Now(); left > 0 && expiry != o.cfg.Sink.until() {
		it.dueIn(left + time.Millisecond)
	}
	if at := o.monitor.unsettled; at > 0 {
		it.dueIn(at - it.now + time.Millisecond)
	}
	return false
}

// awaitLease keeps the silenced addresses in place during a lapse.
func (o *Owner) awaitLease(it *iteration) {
	// VRRP resigns at once, because its peers know no grace period.
	o.cfg.Consent.Decide(false, anotherLeads(it.standing), nil)
	o.cfg.Keeper.Set(vip.Wanted{Own: true, Term: o.lapse.term, Addresses: it.placed.Addresses, Schedule: it.placed.Schedule})
	it.dueIn(o.lapse.until - it.now)
}

func anotherLeads(s group.Status) bool { return !s.Leading && s.LeaderID != "" }

// publish passes the result of an iteration to the other members and to this node's observers.
func (o *Owner) publish(it *iteration, why string) {
	if o.reportedOwning != (o.state == owning) {
		o.publishReport(it.placed.Faults) // other nodes must report the change at once
	}
	if o.state != owning {
		o.cfg.Claims.Follow(nil)
	} else if o.periods.recorded {
		o.cfg.Claims.Follow(it.placed.Addresses)
	}
	o.version, o.listVersion = it.cluster.Version, it.cluster.ListVersion
	o.setView(why, it.placed.Faults)
	o.views.notify()
}

// yield gives the takeovers in progress the processor. It reports whether it may have waited, which
// outdates the loop's inputs. Without a guard it does not wait, because the loop ends the ownership.
func (o *Owner) yield() bool {
	if o.cfg.Rush == nil || !o.cfg.Silent {
		return false
	}
	o.slot.release()
	o.cfg.Rush.Extend(takeoverTime)
	<-o.cfg.Rush.Over()
	return true
}

// strayOf returns an address that is in the kernel under the group's gates but not in the group's
// list, or "". Another group may own that address by now.
func strayOf(addrs []vip.Address, kept []vip.AddressStatus) string {
	listed := make(map[netip.Addr]bool, len(addrs))
	for _, a := range addrs {
		listed[a.Addr()] = true
	}
	for _, a := range kept {
		inKernel := a.Present || a.DeleteFailures > 0
		if inKernel && !listed[a.Addr()] {
			return a.Prefix.Addr().String()
		}
	}
	return ""
}

// leadershipChanged reports whether the term or this node's leadership has changed since the last
// iteration. The term alone is not enough: it changes before the election is won, and an iteration
// may run in between.
func leadershipChanged(term uint64, leading bool, now group.Status) bool {
	return now.Term != term || now.Leading != leading
}

// standing returns the group's status with the lease shortened by the guard's lateness. Until that
// time, this node can rely on being the only owner.
func (o *Owner) standing() group.Status {
	s := o.cfg.Group.Status()
	if s.LeaseUntil > 0 {
		s.LeaseUntil -= o.cfg.Sink.lateness
	}
	return s
}
