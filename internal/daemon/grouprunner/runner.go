package grouprunner

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A Runner holds this node's components for one ownership group: the lease gate, the address set
// behind it, and the ownership loop.
type Runner struct {
	ID    string       // of the group
	Owner *owner.Owner // nil until the group runs
	Kept  *gates.Holdings

	gate    *vip.Gate
	gates   *gates.Gates // with those of VRRP
	sink    *owner.Sink
	holding *vip.Holding // nil on a witness
	hybrid  *vrrp.Hybrid // nil on a witness
	consent *consent
	members *members
	advice  *advice
	history chan state.Command // entries that wait to be written to the history
	targets atomic.Pointer[knownTargets]
	silent  bool // see mute
	// continued is set from continueTenure until the next history entry.
	continued atomic.Bool
	stop      context.CancelFunc
	ended     errgroup.Group // what runs until stop
	// stopRouting stops the VRRP routers. stopRecording stops the history writer.
	stopRouting, stopRecording context.CancelFunc
}

// State returns the cluster's replicated state with the group's addresses, for display only. On a
// node that started without a majority it is not known to be committed.
func (t *Runner) State() *state.State {
	if t.members.Node.Group(state.DefaultGroup).Replayed() {
		return t.members.State()
	}
	s := *t.members.LastKnownState()
	s.Instances = s.ListOf(t.ID)
	return &s
}

// Report is what the checks say about the group's instances.
func (t *Runner) Report() check.Report { return t.advice.report() }

// Snapshot reads the group's state.
func (t *Runner) Snapshot() snapshot.Group {
	return snapshot.Group{ID: t.ID, Owner: t.Owner.View(), State: t.State(), Checks: t.Report(), Addresses: t.Kept.Status()}
}

// Routers are the virtual routers of the group's instances with "vrrp hybrid".
func (t *Runner) Routers() *vrrp.Hybrid { return t.hybrid }

// ownPatience is the owners' patience beside the default group's.
const ownPatience = 10 * time.Millisecond

// Sink creates the runner of a group that is about to be opened, with only the parts that the lease
// needs. If the guard has no gate number left, this node never owns in that group.
func (s *Set) Sink(id string) group.LeaseSink {
	s.mu.Lock()
	before := s.all[id]
	s.mu.Unlock()
	if before != nil && before.Owner == nil {
		return before.sink // opening the group failed and is being retried
	}
	t := &Runner{ID: id, history: make(chan state.Command, 64)}
	gate, err := s.kernel.NewGate()
	if err != nil {
		s.log.Error("this node cannot own in a group", "group", id, "reason", err)
		return barredSink{}
	}
	t.gate = gate
	t.gates = gates.New(t.gate)
	t.sink = owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)
	if !s.kernel.Silences() {
		t.sink.Release = func(ctx context.Context) error {
			if kept := s.kept(t); kept != nil {
				return kept.Release(ctx)
			}
			return nil // no address has been added yet
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[id], s.sorted = t, nil
	return t.sink
}

func (s *Set) kept(t *Runner) *gates.Holdings {
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.Kept
}

// A barredSink is that of a group in which this node never owns.
type barredSink struct{}

func (barredSink) Renew(uint64, time.Duration) {}
func (barredSink) Revoke(uint64)               {}

// open builds the rest of a runner: the address set, the VRRP routers and the ownership loop.
func (s *Set) open(t *Runner) {
	g := s.Node.Group(t.ID)
	if g == nil {
		return // it has ended already
	}
	name := s.Node.GroupName(t.ID)
	log := s.log.With("group", name)
	kept := gates.NewHoldings(t.gates, gates.NoHolding{}, g.RefreshLease)
	if !s.kernel.Witness() {
		t.holding = s.kernel.Keeper.Hold(t.gate)
		kept = gates.NewHoldings(t.gates, t.holding, g.RefreshLease)
	}
	s.mu.Lock()
	t.Kept = kept
	s.mu.Unlock()
	t.members = &members{Node: s.Node, group: g, id: t.ID, undrained: &s.undrained}
	t.advice = &advice{Set: s, id: t.ID, name: name, members: t.members}
	patience := ownPatience
	if t.ID == state.DefaultGroup {
		patience = 0
	}
	c := owner.Config{
		Patience: patience, Slots: s.slots, Rush: &s.Rush,
		Name: name, Group: g, Members: t.members, Gate: t.gates, Sink: t.sink, Keeper: t.Kept, Advice: t.advice,
		Log: log, Now: boottime.Now,
		Addresses: func(list *state.State) owner.Resolved { return s.placed(t, list) },
		Record:    func(m state.Move) { s.write(t, state.Command{Move: s.entryFor(t, m)}) },
		Loss:      s.Loss,
		Routed:    func() bool { return s.Node.LastKnownState().Pair.Tiebreak.Mode == state.TiebreakRouted },
		Beat:      func() { s.Watchdog.Beat(t.ID) },
	}
	if !s.kernel.Witness() {
		c.Silent = s.kernel.Silences()
		c.Links = s.kernel.Links.Current
		t.hybrid = s.newHybrid(t, name, !c.Silent)
	}
	if s.Depart != nil {
		c.Depart = func(to string, fault bool) func(bool) { return s.Depart(t.ID, to, fault || t.advice.failsBeside(to)) }
	}
	t.consent = &consent{Hybrid: t.hybrid, wanted: &s.tenancy}
	c.Consent, c.Claims = t.consent, s.Claims(t.ID) // nil ones, on a witness, do nothing
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Owner, s.sorted = owner.New(c), nil
	t.Owner.UseBacklog(s.Backlog)
}

// Run runs one runner for each group on this node. When ctx ends, each releases its addresses and
// hands over. keeping ends later, when the addresses must be gone. recording ends last.
func (s *Set) Run(ctx, keeping, recording context.Context) error {
	failures := make(chan error, 1)
	failed := func(err error) {
		select {
		case failures <- err:
		default: // one is enough
		}
	}
	inputs := make(wait.Token, 1)
	s.Inputs.Subscribe(inputs)
	ticks := wait.NewTicker(time.Second)
	defer ticks.Stop()
	for {
		changed := s.Node.Changed()
		here := s.Node.Groups()
		for _, id := range here {
			t := s.get(id)
			if t == nil || t.stop != nil || s.awaitsElection(id) {
				continue
			}
			if t.Owner == nil {
				s.open(t)
			}
			if t.Owner == nil {
				continue
			}
			s.continueTenure(t)
			s.run(ctx, keeping, recording, t, failed)
		}
		for _, t := range s.All() {
			if t.ID != state.DefaultGroup && !slices.Contains(here, t.ID) {
				s.close(keeping, t)
			}
		}
		select {
		case <-changed:
			s.ClusterChanged.Notify()
		case <-ticks.C:
		case <-inputs:
			for _, t := range s.All() {
				t.Owner.Wake()
			}
		case err := <-failures:
			for _, t := range s.All() {
				if t.stop != nil {
					t.stop()
					_ = t.ended.Wait() // nil
				}
			}
			return err
		case <-ctx.Done():
			for _, t := range s.All() {
				_ = t.ended.Wait() // nil
			}
			select {
			case err := <-failures:
				return err
			default:
				return nil
			}
		}
	}
}

// run starts a runner's goroutines.
func (s *Set) run(ctx, keeping, recording context.Context, t *Runner, failed func(error)) {
	ctx, t.stop = context.WithCancel(ctx)
	t.ended.Go(func() error {
		defer s.Watchdog.Forget(t.ID) // other groups may still be handing over
		if err := t.Owner.Run(ctx); err != nil {
			failed(fmt.Errorf("owner: %w", err))
		}
		return nil
	})
	t.ended.Go(func() error { s.observe(ctx, t.Owner); return nil })
	recording, t.stopRecording = context.WithCancel(recording)
	s.histories.Go(func() error { s.writeHistory(recording, t); return nil })
	if t.hybrid == nil {
		return
	}
	keeping, t.stopRouting = context.WithCancel(keeping)
	s.routing.Go(func() error {
		if err := t.hybrid.Run(keeping); err != nil {
			failed(fmt.Errorf("vrrp: %w", err))
		}
		return nil
	})
}

// observe reports each change of an owner's view until ctx ends.
func (s *Set) observe(ctx context.Context, o *owner.Owner) {
	for {
		changed := o.Changed()
		s.Snapshots.Notify()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// close stops the runner of a group that has ended. Its addresses are then removed or silenced.
func (s *Set) close(ctx context.Context, t *Runner) {
	t.stop()
	_ = t.ended.Wait() // nil
	t.stopRecording()
	s.Resolver.Drop(t.ID)
	s.own.drop(t.ID)
	s.Claims(t.ID).Follow(nil)
	if t.hybrid != nil {
		t.hybrid.Follow(&state.State{}, false) // none of its instances is the cluster's any more
		t.stopRouting()
	}
	s.mu.Lock()
	delete(s.all, t.ID)
	s.sorted = nil
	s.mu.Unlock()
	if t.holding == nil {
		s.kernel.FreeGate(t.gate)
		return
	}
	s.routing.Go(func() error {
		// It lasts as long as an address cannot be deleted; until then the gate is shut and
		// its number in the guard is not used again.
		if err := t.holding.Close(ctx); err != nil {
			s.log.Debug("addresses of a group that has ended", "group", t.ID, "error", err)
			return nil
		}
		s.kernel.FreeGate(t.gate)
		return nil
	})
}

// WaitReleased waits until the VRRP routers have stopped and the addresses of ended groups are
// removed. Call it after Run's context keeping has ended.
func (s *Set) WaitReleased() { _ = s.routing.Wait() } // nil: failures were told

// WaitRecorded waits, after the end of recording, until nothing writes to a history.
func (s *Set) WaitRecorded() { _ = s.histories.Wait() } // nil

// write queues something for a group's history; it never blocks the owner.
func (s *Set) write(t *Runner, c state.Command) {
	select {
	case t.history <- c:
	default:
		s.log.Error("history entry lost: the queue is full", entryOf(c)...)
	}
}

// entryOf returns the log attributes of a history entry.
func entryOf(c state.Command) []any {
	if c.Note != nil {
		return []any{"to", c.Note.To, "note", c.Note.Note}
	}
	return []any{"to", c.Move.To, "reason", c.Move.Reason}
}

// writeHistory commits a group's queued entries while this node leads it.
func (s *Set) writeHistory(ctx context.Context, t *Runner) {
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-t.history:
			g := s.Node.Group(t.ID)
			if g == nil {
				return // it has ended
			}
			bounded, cancel := context.WithTimeout(ctx, 5*time.Second)
			c.At = time.Now()
			err := g.Apply(bounded, c)
			cancel()
			if err != nil {
				s.log.Warn("cannot write the history", append(entryOf(c), "error", err)...)
			}
			if err != nil && isTakeover(c) {
				s.Backlog.Add(*c.Move)
			}
		}
	}
}

// isTakeover leaves out the entry of an owner that has only kept serving, which has no time.
func isTakeover(c state.Command) bool {
	return c.Move != nil && c.Move.To != "" && !c.Move.At.IsZero()
}

// letWent reports whether an address set no longer has any of these addresses. An address that is
// absent but still listed counts as held, because the next takeover would add it. A link-local
// address has its link as zone; the group may keep the same address on another link.
func letWent(st vip.Status, addresses []netip.Addr) bool {
	leaving, leavesLink := make(map[netip.Addr]bool), make(map[netip.Addr]bool)
	for _, ip := range addresses {
		leaving[ip], leavesLink[ip.WithZone("")] = true, true
	}
	return st.Applied && !slices.ContainsFunc(st.Addresses, func(a vip.AddressStatus) bool {
		if a.Wanted {
			return leaving[a.Prefix.Addr()]
		}
		return a.State != vip.StateAbsent && leavesLink[a.Prefix.Addr()]
	})
}
