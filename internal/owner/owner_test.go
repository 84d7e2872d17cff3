package owner

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A fakeGroup is a cluster of this node, which leads, and lb2. It notes in which
// order things are done.
type fakeGroup struct {
	o     *Owner
	did   []string
	told  Report
	state state.State
	wake  chan struct{}
	term  uint64 // in which it leads, 0 for 7
	since time.Duration
	// other changes what is known of lb2.
	other func(*policy.Node)
	// looked is called when the lease is looked at.
	looked func()
	// unready is a third node, better than lb2, that refuses to take over; "" for none.
	unready string
	drained bool // this node is
	// stored is when the other nodes have the log.
	stored time.Time
}

func (g *fakeGroup) note(what string) {
	if _, open := g.o.cfg.Gate.Term(); open {
		what += ", address up"
	}
	if len(g.o.slot.slots) > 0 {
		what += ", others wait"
	}
	g.did = append(g.did, what)
}

func (g *fakeGroup) Status() group.Status {
	if g.looked != nil {
		g.looked()
	}
	return group.Status{Leading: true, Term: max(g.term, 7), Since: g.since, LeaseUntil: time.Hour}
}
func (g *fakeGroup) Prepare(_ context.Context, to string) error {
	if to == g.unready {
		return state.Refuse(state.CodeNotReady, "", "it has just started")
	}
	g.note("prepare")
	return nil
}
func (g *fakeGroup) Transfer(_ context.Context, to, _ string, manual bool) error {
	what := "transfer to " + to + ", saying " + slices.Concat(g.told.Faults, []string{"nothing"})[0]
	if manual {
		what += ", to stay there"
	}
	g.note(what)
	return nil
}
func (g *fakeGroup) HasLog(string) bool                          { return !time.Now().Before(g.stored) }
func (g *fakeGroup) RefreshLease()                               {}
func (g *fakeGroup) LastAck(string) (time.Duration, bool)        { return 0, true }
func (g *fakeGroup) LastRelease() (group.Release, time.Duration) { return group.Release{}, 0 }
func (g *fakeGroup) HeardLeaders() [2]group.HeardLeader          { return [2]group.HeardLeader{} }
func (g *fakeGroup) LogFault() string                            { return "" }
func (g *fakeGroup) Self() store.Identity {
	return store.Identity{NodeID: "id1", Name: "lb1"}
}
func (g *fakeGroup) Publish(t Report)            { g.told = t }
func (g *fakeGroup) Owns(string, uint64) bool    { return false }
func (g *fakeGroup) Unguarded(string) bool       { return false }
func (g *fakeGroup) Follow(*state.State, bool)   {}
func (g *fakeGroup) Decide(bool, bool, []string) {}
func (g *fakeGroup) Candidates(*state.State, func(string) bool, bool) []policy.Node {
	fit := policy.Node{Voter: true, Connected: true, CaughtUp: true, Ready: true}
	self, other := fit, fit
	self.ID, self.Name, self.Self, self.Priority, self.Drained = "id1", "lb1", true, 120, g.drained
	other.ID, other.Name, other.Priority = "id2", "lb2", 100
	if g.other != nil {
		g.other(&other)
	}
	if g.unready != "" {
		fit.ID, fit.Name, fit.Priority = g.unready, "lb3", 110
		return []policy.Node{self, other, fit}
	}
	return []policy.Node{self, other}
}
func (g *fakeGroup) State() *state.State {
	s := g.state
	if len(g.did) > 3 { // lb2 has taken over by the second look after the transfer
		s.Moves = []state.Move{{Group: "default", Term: 8, From: "lb1", To: "lb2"}}
	}
	return &s
}
func (g *fakeGroup) Changed() <-chan struct{} {
	g.note("looked for the successor")
	return g.wake
}

// What can be done while the address is up is done then; leadership goes over when the
// kernel is shut, however long that takes; the node says that it stops
// before it hands over, or it would be given the group back; and it stays until the
// successor has the address, for which no other group waits.
func TestShutdownHandsOver(t *testing.T) {
	t.Run("to the best node", func(t *testing.T) { shutdownHandsOver(t, "") })
	t.Run("to the next if that refuses", func(t *testing.T) { shutdownHandsOver(t, "id3") })
}

func shutdownHandsOver(t *testing.T, unready string) {
	g := &fakeGroup{unready: unready, wake: make(chan struct{}), state: state.State{
		ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
	}}
	close(g.wake)
	kernel := &viptest.Guard{}
	gate := oneGate{vip.NewGate(kernel, 1, nil)}
	gate.Open(7)
	gate.Renew(7, boottime.Now()+time.Hour)
	kernel.OnSettle(func(group uint32) {
		kernel.OnSettle(nil)
		time.Sleep(20 * time.Millisecond) // others have the lock
		g.note(fmt.Sprintf("kernel shut, deadline %v", kernel.Deadline(group)))
	})
	g.o = New(Config{
		Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: g,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true,
		Addresses: func(*state.State) Resolved { return Resolved{} },
	})
	g.o.state, g.o.slot.slots = owning, NewSlots(1)
	g.o.shutdown()
	want := []string{
		"prepare, address up, others wait", "kernel shut, deadline 0s, others wait", "transfer to id2, saying it is stopping, others wait",
		"looked for the successor",
	}
	if !slices.Equal(g.did, want) {
		t.Errorf("did %q, want %q", g.did, want)
	}
	if _, open := gate.Term(); open {
		t.Error("the gate is open")
	}
}

// Another group may own what is left here from a list of before: with the gate it would
// answer.
func TestLeftoverAddressKeepsTheGateShut(t *testing.T) {
	g := &fakeGroup{wake: make(chan struct{}), state: state.State{
		ClusterID: "c", Version: 9, Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
		Groups: map[string]state.GroupRecord{"g1.1": {ID: "g1.1", Name: "b"}},
	}}
	gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
	keeper := &strayKeeper{}
	listed := vip.Address{Prefix: netip.MustParsePrefix("192.0.2.1/24")}
	g.o = New(Config{
		Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: keeper, Consent: g, Advice: g,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true, Beat: func() {},
		Record: func(state.Move) {}, Claims: noClaims{},
		Addresses: func(*state.State) Resolved {
			return Resolved{Addresses: []vip.Address{listed}}
		},
	})
	keeper.kept = []vip.AddressStatus{
		{Address: listed, State: vip.StatePresent, Present: true},
		{Address: vip.Address{Prefix: netip.MustParsePrefix("192.0.2.9/24")}, State: vip.StateRemoving, Present: true},
	}
	checkedStep(t, g.o)
	if _, open := gate.Term(); open || keeper.wanted.Own {
		t.Error("the gate is open, and an address is here that is not the group's")
	}
	if v := g.o.View(); v.Version != 9 || len(keeper.wanted.Addresses) != 1 {
		t.Errorf("acts on version %d with %v", v.Version, keeper.wanted.Addresses)
	}
	keeper.kept = keeper.kept[:1]
	checkedStep(t, g.o)
	if _, open := gate.Term(); !open || !keeper.wanted.Own {
		t.Error("the gate is shut without a reason")
	}
	// What is given away while it owns is deleted, and the rest is answered for.
	stray := vip.AddressStatus{Address: vip.Address{Prefix: netip.MustParsePrefix("192.0.2.8/24")}, State: vip.StateRemoving, Present: true}
	keeper.kept = append(keeper.kept, stray)
	checkedStep(t, g.o)
	if _, open := gate.Term(); !open {
		t.Error("the gate is shut while the address is deleted")
	}
	// Another node has owned since, and this one has not noticed.
	g.term = 9
	checkedStep(t, g.o)
	if _, open := gate.Term(); open {
		t.Error("the gate is open in a later term, and the address is still here")
	}
}

// ownerOf returns the owner of a group without addresses. Its clock stands at one minute.
func ownerOf(g *fakeGroup) *Owner {
	gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
	return New(Config{
		Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: g,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true, Beat: func() {},
		Record: func(state.Move) {}, Claims: noClaims{}, Addresses: func(*state.State) Resolved { return Resolved{} },
	})
}

// Nodes report to a new leader at once, which may be before its first turn, and next after a
// second. A report from before the election does not count.
func TestReportBeforeTheLeadersFirstIterationCounts(t *testing.T) {
	for age, want := range map[time.Duration]bool{5 * time.Millisecond: true, 15 * time.Millisecond: false} {
		g := &fakeGroup{wake: make(chan struct{}), since: time.Minute - 10*time.Millisecond, state: state.State{
			ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
		}}
		g.other = func(n *policy.Node) { n.Priority, n.ReportAge = 200, age }
		g.o = ownerOf(g)
		checkedStep(t, g.o)
		if slices.Contains(g.did, "prepare") != want {
			t.Errorf("elected 10ms ago, with a better node's report of %v ago: did %q", age, g.did)
		}
	}
}

// A node that is elected between two looks must not act on a list of before: what is on it
// may be another group's.
func TestNewLeaderDoesNotActOnAStaleAddressList(t *testing.T) {
	g := &fakeGroup{wake: make(chan struct{}), state: state.State{
		ClusterID: "c", Version: 4, Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
	}}
	g.looked = func() { g.state.Version = 5 }
	gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
	var read uint64
	g.o = New(Config{
		Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: g,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true, Beat: func() {},
		Record: func(state.Move) {}, Claims: noClaims{},
		Addresses: func(s *state.State) Resolved {
			read = s.Version
			return Resolved{}
		},
	})
	checkedStep(t, g.o)
	if _, open := gate.Term(); !open || read != 5 {
		t.Errorf("owns (%v) by the list of version %d; that of version 5 was there when it was elected", open, read)
	}
}

type strayKeeper struct {
	noAddresses
	kept   []vip.AddressStatus
	wanted vip.Wanted
}

func (k *strayKeeper) Set(w vip.Wanted)   { k.wanted = w }
func (k *strayKeeper) Status() vip.Status { return vip.Status{Applied: true, Addresses: k.kept} }

type noClaims struct{}

func (noClaims) Follow([]vip.Address) {}

// A node that leaves says so before it hands over, or it would be given the group back; and
// the group may go on to a better node. What an operator moves stays.
func TestLeavingNodeReportsBeforeItHandsOver(t *testing.T) {
	for says, r := range map[string]*Request{
		"transfer to id2, saying it is leaving the cluster": {Leaves: true},
		"transfer to id2, saying nothing, to stay there":    {Manual: true},
	} {
		g := &fakeGroup{state: state.State{ClusterID: "c",
			Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}}}}
		gate := oneGate{vip.NewGate(&viptest.Guard{}, 1, nil)}
		g.o = New(Config{
			Name: "default", Group: g, Members: g, Gate: gate, Sink: NewSink(gate, 0, nil), Keeper: noAddresses{}, Consent: g, Advice: g,
			Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Minute }, Silent: true,
			Addresses: func(*state.State) Resolved { return Resolved{} },
		})
		r.done = make(chan error, 1)
		g.o.request(t.Context(), r)
		if err := <-r.done; err != nil || !slices.Contains(g.did, says) {
			t.Errorf("did %q, %v; want %q", g.did, err, says)
		}
	}
}

// noAddresses is a keeper that has none.
type noAddresses struct{}

func (noAddresses) Set(vip.Wanted)                     {}
func (noAddresses) WaitReleased(context.Context) error { return nil }
func (noAddresses) Status() vip.Status                 { return vip.Status{Applied: true} }
func (noAddresses) Changed() <-chan struct{}           { return nil }
func (noAddresses) Announce(string)                    {}
func (noAddresses) Waits(netip.Addr) bool              { return false }

// oneGate is the gate of a group in which nobody else has one.
type oneGate struct{ *vip.Gate }

func (g oneGate) Renew(term uint64, until time.Duration) { g.Gate.Renew(term, until) }
