package owner

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// LevelTransition is the log level at which this node reports gaining or losing ownership. It lies
// between info and warning, and is priority "notice" in the journal.
const LevelTransition = slog.LevelInfo + 2

const (
	// pollInterval is how often the loop runs when no change is signalled.
	pollInterval = time.Second
	// takeoverTime is about how long the Keeper needs to add and announce an address.
	takeoverTime = 2 * time.Millisecond
	// releaseWait limits how long a handover waits for the addresses to be deleted when no guard
	// silences them.
	releaseWait = 2 * time.Second
	// shutdownHandover limits the handover at shutdown.
	shutdownHandover = 500 * time.Millisecond
	// shutdownSlotWait limits how long that handover waits for the handovers of other groups.
	shutdownSlotWait = 3 * time.Second
	// successorWait limits how long shutdown then waits for the new owner's history entry.
	successorWait = 500 * time.Millisecond
)

// An Owner is the loop that decides whether this node owns one group. It gives a group up in the
// safe order: first the gate, then the handover, then the addresses.
type Owner struct {
	cfg      Config
	requests chan *Request
	// leaving is set when this node is about to be removed and must not get the group back.
	leaving atomic.Bool
	// announcedAt is the time of the last takeover or call of Announce, as Config.Now.
	announcedAt atomic.Int64
	views       publisher

	// Only the loop's goroutine uses the following fields, so they need no lock.
	state      ownership
	lapse      lapse
	standIn    standIn
	leader     leadership
	periods    periods
	slot       handoverSlot
	damping    damping
	monitor    addressMonitor
	reannounce reannouncer
	outage     policy.Outage
	// reportedOwning is the value of Report.Owning that was last published.
	reportedOwning bool
	// version and listVersion identify the state that the Keeper's address list came from.
	version, listVersion uint64
	addresses            []vip.Address
}

// leadership is the loop's state that is reset when the term or this node's role changes.
type leadership struct {
	term        uint64
	leading     bool
	since       time.Duration // when the loop first saw this term and role, or resumed after a lapse
	policy      policy.State
	pinned      bool     // an operator moved the group here, so it is not preempted
	unreachable []string // members that were not responding in the last iteration as leader
}

// New returns the Owner of a group. It starts nothing; call Run.
func New(c Config) *Owner {
	return &Owner{
		cfg:      c,
		requests: make(chan *Request),
		views:    publisher{changed: make(chan struct{})},
		slot:     handoverSlot{slots: c.Slots},
	}
}

// Run runs the loop. When ctx ends, it releases the addresses, hands over and returns.
func (o *Owner) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, here, kept := o.cfg.Members.Changed(), o.cfg.Group.Changed(), o.cfg.Keeper.Changed()
		next := o.step(ctx)
		o.slot.release()
		if next == pollInterval {
			next = wait.UntilAligned(pollInterval)
		}
		timer.Reset(next)
		for waiting := true; waiting; {
			waiting = false
			select {
			case <-ctx.Done():
				o.shutdown()
				return nil
			case r := <-o.requests:
				o.request(ctx, r)
			case <-changed:
				if o.cfg.Patience > 0 && next > o.cfg.Patience {
					changed, waiting = nil, true
					timer.Reset(o.cfg.Patience)
				}
			case <-here:
			case <-kept:
			case <-o.cfg.Sink.wake:
			case o.slot.awaited() <- struct{}{}:
				o.slot.held = true
			case <-timer.C:
			}
		}
	}
}

// step is one loop iteration: it reads all inputs once and acts. It returns the time until the next
// iteration is due.
func (o *Owner) step(ctx context.Context) time.Duration {
	o.cfg.Beat()
	// Read the lease before the state. A leader has applied all earlier address lists of its group,
	// so a list read after the lease contains no address that was given to another group.
	standing := o.standing()
	s := o.cfg.Members.State()
	self := o.cfg.Members.Self().NodeID
	o.cfg.Consent.Follow(s, o.state == owning)
	placed := o.cfg.Addresses(s)
	addrs, schedule, faults := placed.Addresses, placed.Schedule, placed.Faults
	o.setOutage(placed.Outage)
	if fault := o.cfg.Members.LogFault(); fault != "" {
		faults = append(faults, fault)
	}
	if o.leaving.Load() {
		faults = append(faults, Leaving)
	}
	o.monitor.unreached = placed.Unreached
	o.checkAddresses(addrs, placed.Unannounced)
	o.publishReport(faults)
	o.periods.latest = heardOwner(o.periods.latest, s, o.cfg.Name, o.cfg.Group.HeardLeaders(), o.cfg.Advice.Owns)
	o.noteLeaders()
	now := o.cfg.Now()
	in := ownInputs{standing: standing, now: now, founded: s.Founded(), was: o.state}
	o.followLease(in, s)
	o.standIn.active, o.addresses = standing.StandIn, addrs
	if o.lapse.active() {
		in.was = owning
	}
	if leadershipChanged(o.leader.term, o.leader.leading, standing) {
		o.leader = leadership{term: standing.Term, leading: standing.Leading, since: now}
		if standing.Leading {
			o.leader.policy = policy.Elected(standing.Since)
			r, _ := o.cfg.Group.LastRelease()
			o.leader.pinned = o.lapse.pinned || r.Manual && r.To == self && r.Term+1 == standing.Term
		}
	}
	// Since the last iteration, the gate may have been shut and other nodes may have owned.
	if open, ok := o.cfg.Gate.Term(); mayOwn(standing) && !(ok && open == standing.Term) && len(s.Groups) > 0 {
		in.stray = strayOf(addrs, o.cfg.Keeper.Status().Addresses)
	}
	next := pollInterval
	if mayOwn(standing) && s.Founded() {
		o.logUnreachable(o.unreachablePeers(s))
		next = min(next, o.advise(&in, s))
	}
	o.damping.decision = in.decision
	if in.handover && standing.LeaseUntil > now && o.state == owning && !o.slot.ready(now) {
		in.handover, in.waits = false, true
		next = min(next, o.slot.waitingSince+slotWait-now)
	} else {
		o.slot.waitingSince = 0
	}
	state, why := decide(in)
	switch {
	case in.handover && standing.LeaseUntil > now:
		if err := o.handOver(ctx, in.decision.To, in.decision.Reason, false); err != nil {
			o.cfg.Log.Warn("cannot hand over", "reason", in.decision.Reason, "error", err)
		} else {
			if in.was == owning {
				o.damping.patience.Left(now, in.self, in.decision)
			}
			o.yield()
		}
		return 10 * time.Millisecond
	case state == owning:
		if in.was != owning {
			o.damping.patience.Took(now, in.self)
		}
		took := o.state != owning
		if took {
			o.announcedAt.Store(int64(now))
			o.reannounce.held = ""
		}
		if o.becomeOwner(standing.Term, why, addrs, schedule); took && o.yield() {
			return 0
		}
		reason := o.reannounce.check(now, o.unreachablePeers(s), standing.LeaseUntil-now)
		if due, quiet := o.reannounce.schedule(reason, now, time.Duration(o.announcedAt.Load())); due != "" {
			o.Announce(due)
		} else if quiet > 0 {
			next = min(next, quiet)
		}
		// The sink's timer already covers the expiry that the gates know.
		if left := standing.LeaseUntil - o.cfg.Now(); left > 0 && standing.LeaseUntil != o.cfg.Sink.until() {
			next = min(next, left+time.Millisecond)
		}
		if at := o.monitor.unsettled; at > 0 {
			next = min(next, at-now+time.Millisecond)
		}
	case o.lapse.active() && withoutLease(in) != "":
		// VRRP resigns at once, because its peers know no grace period.
		o.cfg.Consent.Decide(false, !standing.Leading && standing.LeaderID != "", nil)
		o.cfg.Keeper.Set(vip.Wanted{Own: true, Term: o.lapse.term, Addresses: addrs, Schedule: schedule})
		next = min(next, o.lapse.until-now)
	default:
		o.becomeStandby(why, addrs, schedule, standing)
	}
	if o.reportedOwning != (o.state == owning) {
		o.publishReport(faults) // other nodes must report the change at once
	}
	if o.state == owning && o.periods.recorded {
		o.cfg.Claims.Follow(addrs)
	} else if o.state != owning {
		o.cfg.Claims.Follow(nil)
	}
	o.version, o.listVersion = s.Version, s.ListVersion
	o.setView(why, faults)
	o.views.notify()
	return max(next, time.Millisecond)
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
		if (a.Present || a.DeleteFailures > 0) && !listed[a.Addr()] {
			return a.Prefix.Addr().String()
		}
	}
	return ""
}

// leadershipChanged reports whether the term or this node's leadership has changed since the last
// iteration. The term alone is not enough: it changes before the election is won, and an iteration
// may run in between.
func leadershipChanged(term uint64, leading bool, now group.Standing) bool {
	return now.Term != term || now.Leading != leading
}

// standing returns the group's status with the lease shortened by the guard's lateness. Until that
// time, this node can rely on being the only owner.
func (o *Owner) standing() group.Standing {
	s := o.cfg.Group.Standing()
	if s.LeaseUntil > 0 {
		s.LeaseUntil -= o.cfg.Sink.lateness
	}
	return s
}

func (o *Owner) candidates(s *state.State) []policy.Node {
	connected := func(id string) bool {
		ago, ok := o.cfg.Group.Contact(id)
		return ok && policy.InContact(ago, s.Heartbeat.Current)
	}
	return o.cfg.Advice.Candidates(s, connected, o.leader.pinned)
}

// logUnreachable logs once when a member stops or resumes responding to this leader.
func (o *Owner) logUnreachable(unreachable []string) {
	for _, name := range unreachable {
		if !slices.Contains(o.leader.unreachable, name) {
			o.cfg.Log.Warn("member is not responding to the leader", "member", name)
		}
	}
	for _, name := range o.leader.unreachable {
		if !slices.Contains(unreachable, name) {
			o.cfg.Log.Info("member is responding again", "member", name)
		}
	}
	o.leader.unreachable = unreachable
}

// unreachablePeers returns the names of the members that are not responding to this leader.
func (o *Owner) unreachablePeers(s *state.State) []string {
	var names []string
	if o.lapse.active() || o.cfg.Now()-o.leader.since < time.Second {
		return o.leader.unreachable // after an election or a lapse, not every member has replied yet
	}
	for id, n := range s.Nodes {
		if ago, ok := o.cfg.Group.Contact(id); id != o.cfg.Members.Self().NodeID && (!ok || !policy.InContact(ago, s.Heartbeat.Current)) {
			names = append(names, n.Name)
		}
	}
	return names
}

func (o *Owner) publishReport(faults []string) {
	t := Report{
		Faults: faults, Out: o.outage.Instances, Owning: o.state == owning,
		Coverage: o.coverage(), Foreign: o.monitor.foreign, NotRemoved: o.monitor.notRemoved,
		GaveUp: o.damping.patience.GaveUp(o.cfg.Now()), Loop: o.damping.decision.Loop,
	}
	if t.Owning {
		t.Term = o.periods.latest.term
	}
	o.reportedOwning = t.Owning
	o.cfg.Advice.Publish(t)
}

// coverage returns the report of the addresses that cannot come up, or nil if there are none.
func (o *Owner) coverage() *policy.Coverage {
	coverage := o.outage.In(o.monitor.now)
	if coverage.Missing == 0 {
		return nil
	}
	return &coverage
}

// setOutage records the part of the group that this node must not own, and logs each new reason.
func (o *Owner) setOutage(out policy.Outage) {
	if out.Reason != o.outage.Reason && out.Reason != "" {
		o.cfg.Log.Warn("this node can own only some instances of the group", "without", strings.Join(out.Instances, ", "), "reason", out.Reason)
	}
	o.outage = out
}

// Wake makes the loop run an iteration at once.
func (o *Owner) Wake() { o.cfg.Sink.Notify() }
