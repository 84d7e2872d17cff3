package vrrp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// fakeSpeaker writes down what it is told. It does not run: become is its machine.
type fakeSpeaker struct {
	told   []string
	st     vrrpnet.Status
	sink   vrrpnet.Sink
	delays int // calls of ResetPreemptDelay
}

func (f *fakeSpeaker) say(s string)                  { f.told = append(f.told, s) }
func (f *fakeSpeaker) Run(ctx context.Context) error { <-ctx.Done(); f.say("ended"); return nil }
func (f *fakeSpeaker) BecomeOwner(fellow bool) {
	if !f.st.Entitled {
		f.say(map[bool]string{false: "entitled", true: "entitled as successor"}[fellow])
	}
	f.st.Entitled = true
}

func (f *fakeSpeaker) LeaveOwner(handedOver bool) {
	if f.st.Entitled {
		f.say(map[bool]string{false: "resigns", true: "hands over"}[handedOver])
	}
	f.st.Entitled = false
	if f.st.State == vrrpcompat.Master {
		f.become(vrrpcompat.Backup)
	}
}
func (f *fakeSpeaker) ResetPreemptDelay()        { f.delays++ }
func (f *fakeSpeaker) SetPriority(p uint8)       { f.say("priority"); f.st.Priority = p }
func (f *fakeSpeaker) SetMembers(a []netip.Addr) { f.say("fellows " + join(a)) }
func (f *fakeSpeaker) SetAddresses(a []netip.Addr) error {
	f.say("addresses " + join(a))
	return nil
}
func (f *fakeSpeaker) Reconfigure(vrrpnet.Config) error { f.say("reconfigure"); return nil }
func (f *fakeSpeaker) Status() vrrpnet.Status           { return f.st }
func (f *fakeSpeaker) Changed() <-chan struct{}         { return nil }

func (f *fakeSpeaker) become(s vrrpcompat.State) {
	if f.st.State == vrrpcompat.Master || s == vrrpcompat.Backup {
		f.sink.Backup("")
	}
	f.st.State = s
}

func (f *fakeSpeaker) take() string {
	s := strings.Join(f.told, ", ")
	f.told = nil
	return s
}

func join(addrs []netip.Addr) string {
	var s []string
	for _, a := range addrs {
		s = append(s, a.String())
	}
	return strings.Join(s, " ")
}

// rig is a hybrid with fakes around it, and its run.
type rig struct {
	*Hybrid
	speakers []*fakeSpeaker
	conf     *config.Config
	state    *state.State
	reports  check.Report
	tracked  Services
	known    map[string][]Member
	clock    time.Duration
	full     error // no slot is to be had
	freed    chan *gates.Slot
}

func newRig(t *testing.T) *rig {
	r := &rig{state: &state.State{ClusterID: "c"}, freed: make(chan *gates.Slot, 1)}
	holdings := gates.NewHoldings(gates.New(vip.NewGate(nil, 0, nil)), &fakeHolding{}, func() {})
	r.Hybrid = &Hybrid{
		log: slog.New(slog.DiscardHandler), holdings: holdings, routers: map[string]*virtualRouter{},
		config: func() *config.Config { return r.conf }, report: func() check.Report { return r.reports },
		members: func() map[string][]Member { return r.known }, wake: func() {}, changed: func() {},
		now: func() time.Duration { return r.clock }, services: func() Services { return r.tracked },
		newSlot: func() (*gates.Slot, error) {
			if r.full != nil {
				return nil, r.full
			}
			return &gates.Slot{Gate: vip.NewGate(nil, 1, func() time.Duration { return 0 }), Holding: &fakeHolding{}}, nil
		},
		freeSlot: func(s *gates.Slot) { r.freed <- s },
		newSpeaker: func(_ string, s speakerSettings, addrs []netip.Addr, priority uint8, sink vrrpnet.Sink) (speaker, error) {
			f := &fakeSpeaker{sink: sink, st: vrrpnet.Status{Priority: priority, Source: netip.MustParseAddr("10.0.0.9")}}
			f.say("new with " + join(addrs))
			r.speakers = append(r.speakers, f)
			return f, nil
		},
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	began := make(chan struct{})
	r.tasks.start(func(ctx context.Context) error { close(began); <-ctx.Done(); return nil })
	go func() { ended <- r.Run(ctx) }()
	<-began // with its own tasks, so that the end of one is waited for
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	r.file(t, "vrrp hybrid\ngarp_lower_prio_repeat 2\ngarp_lower_prio_delay 3")
	return r
}

func (r *rig) file(t *testing.T, lines string) {
	t.Helper()
	r.conf = &config.Config{Instances: []*config.Instance{instanceFrom(t, lines)}}
}

// syncGroup gives the file and the cluster the instances A and B in one vrrp_sync_group.
func (r *rig) syncGroup(t *testing.T) {
	t.Helper()
	instance := "vrrp_instance %s {\nvrrp hybrid\ninterface eth0\nvirtual_router_id %d\nvirtual_ipaddress { 10.0.0.%d }\n}\n"
	c, diags := config.LoadBytes("f", []byte(fmt.Sprintf(instance+instance, "A", 1, 1, "B", 2, 2)+"vrrp_sync_group G { group { A B } }\n"), config.Options{HostName: "h"})
	if c == nil {
		t.Fatal(diags)
	}
	r.conf, r.state.Instances = c, placement.InstancesOf(c)
}

// turn is what the owner's loop does.
func (r *rig) turn(own, successor, owning bool) {
	r.Follow(r.state, owning)
	r.Decide(own, successor, nil)
}

func (r *rig) last() *fakeSpeaker { return r.speakers[len(r.speakers)-1] }

func (r *rig) up() bool { return r.routers["V"].last.up && r.routers["V"].slot.Permitted() }

func TestHybridFollowsOwnership(t *testing.T) {
	r := newRig(t)
	r.turn(false, false, false)
	if len(r.routers) != 0 {
		t.Fatal("a virtual router without an instance that speaks")
	}
	r.state.Instances = placement.InstancesOf(r.conf)
	r.known = map[string][]Member{"V": {{Source: netip.MustParseAddr("10.0.0.8")}}}
	r.turn(false, true, false)
	f := r.last()
	if got := f.take(); got != "new with 10.0.0.2 10.0.0.1, fellows 10.0.0.8" {
		t.Errorf("started as %q", got)
	}
	f.become(vrrpcompat.Backup)
	r.turn(true, false, false)
	if got := f.take(); got != "entitled" || r.up() {
		t.Errorf("as owner: %q, up %v", got, r.up())
	}
	f.become(vrrpcompat.Master)
	if r.turn(true, false, true); !r.up() {
		t.Error("owner and master, and not up")
	}
	f.become(vrrpcompat.Backup)
	if r.routers["V"].slot.Permitted() {
		t.Error("still permitted when the loss has been told")
	}
	if r.turn(true, false, true); r.up() || f.take() != "" {
		t.Error("up as backup")
	}
	f.become(vrrpcompat.Master)
	r.turn(true, false, true)
	r.reports = check.Report{Instances: []check.InstanceReport{{Name: "V", Effective: 42}}}
	f.st.Announcements++
	r.turn(true, false, true)
	if got := f.take(); got != "priority" || f.st.Priority != 42 || !r.up() {
		t.Errorf("after a check: %q, priority %d", got, f.st.Priority)
	}
	if k := r.routers["V"].slot.Holding.(*fakeHolding); !slices.Equal(k.announce, []string{"2, 3s"}) {
		t.Errorf("announced after another router's claim: %q", k.announce)
	}
	r.turn(false, true, false)
	if got := f.take(); got != "hands over" || r.up() {
		t.Errorf("a member took over: %q", got)
	}
	r.turn(true, false, false)
	f.take()
	r.turn(false, false, false)
	if got := f.take(); got != "resigns" {
		t.Errorf("without a successor: %q", got)
	}
}

func TestHybridFollowsTheFile(t *testing.T) {
	r := newRig(t)
	r.state.Instances = placement.InstancesOf(r.conf)
	r.turn(false, false, false)
	f := r.last()
	f.become(vrrpcompat.Backup)
	r.turn(true, false, false)
	f.become(vrrpcompat.Master)
	r.turn(true, false, true)
	f.take()

	// Another list, the same router.
	r.state.Instances = placement.InstancesOf(r.conf)
	r.state.Instances[0].Addresses = slices.Clone(r.state.Instances[0].Addresses[1:])
	if r.turn(true, false, true); f.take() != "addresses 10.0.0.1" || !r.up() {
		t.Error("another list was not taken over in place")
	}
	// Other settings: another router, which goes on where the old one ended.
	r.file(t, "vrrp hybrid\nadvert_int 2")
	r.turn(true, false, true)
	if got := f.take(); got != "hands over, ended" {
		t.Errorf("the old router %q", got)
	}
	g := r.last()
	if got := g.take(); g == f || got != "new with 10.0.0.1, entitled as successor" || !r.up() {
		t.Errorf("the new router %q, up %v", got, r.up())
	}
	g.become(vrrpcompat.Backup)
	g.become(vrrpcompat.Master)
	r.turn(true, false, true)
	// The file says no more that it speaks, the cluster does.
	r.file(t, "")
	if r.turn(true, false, true); g.take() != "" || !r.up() || len(r.Faults()) != 0 {
		t.Errorf("a file that is ahead of the cluster changed something: %v", r.Faults())
	}
	r.state.Instances[0].VRRP = ""
	r.turn(true, false, true)
	if got := g.take(); got != "resigns, ended" || !r.up() {
		t.Errorf("without VRRP: %q, up %v", got, r.up())
	}
	// And back: what is up stays so.
	r.file(t, "vrrp hybrid")
	r.state.Instances[0].VRRP = "hybrid"
	r.turn(true, false, true)
	if got := r.last().take(); !strings.Contains(got, "entitled as successor") || !r.up() {
		t.Errorf("with VRRP again: %q, up %v", got, r.up())
	}
	r.state.Instances = nil
	r.turn(true, false, true)
	if got := r.last().take(); got != "resigns, ended" {
		t.Errorf("the instance is gone: %q", got)
	}
}

// The slot of an instance that is gone is free once its addresses are another's; a node
// without a free one must not own.
func TestHybridGateSlotsAreReusedAndLimited(t *testing.T) {
	r := newRig(t)
	r.state.Instances = placement.InstancesOf(r.conf)
	r.full = errors.New("no number left")
	if r.turn(true, false, false); len(r.Faults()) != 1 || !strings.Contains(fmt.Sprint(r.Faults()), "no number left") {
		t.Errorf("without a slot: %v", r.Faults())
	}
	r.full = nil
	r.turn(true, false, false)
	if len(r.Faults()) != 0 {
		t.Errorf("with a slot again: %v", r.Faults())
	}
	s := r.routers["V"].slot
	r.holdings.Set(vip.Wanted{Own: true, Term: 1, Addresses: []vip.Address{address("10.0.0.1/24"), address("10.0.0.2/24")}})
	r.state.Instances = nil
	r.turn(true, false, true)
	if len(r.routers) != 1 || len(r.holdings.Gates.Slots()) != 1 {
		t.Error("the slot is gone before its addresses are another's")
	}
	r.holdings.Set(vip.Wanted{Own: true, Term: 1})
	r.turn(true, false, true)
	if len(r.routers) != 0 || len(r.holdings.Gates.Slots()) != 0 {
		t.Fatal("the slot stays")
	}
	if got := <-r.freed; got != s || !s.Holding.(*fakeHolding).closed {
		t.Error("the number of a slot is free before its addresses are gone")
	}
}

// A virtual router that has just begun to listen goes on where a member was master
// a moment ago, unless it has heard another one itself.
func TestNewOwnerContinuesAsVRRPMaster(t *testing.T) {
	foreign := &vrrpnet.Speaker{Addr: netip.MustParseAddr("10.0.0.7"), Priority: 200}
	for name, c := range map[string]struct {
		master bool
		age    time.Duration
		heard  *vrrpnet.Speaker
		want   string
	}{
		"a member is master":            {true, time.Second, nil, "entitled as successor"},
		"it was, long ago":              {true, 4 * time.Second, nil, "entitled"},
		"no member is":                  {false, 0, nil, "entitled"},
		"another router is, I heard it": {true, 0, foreign, "entitled"},
	} {
		r := newRig(t)
		r.clock = time.Minute
		r.state.Instances = placement.InstancesOf(r.conf)
		r.known = map[string][]Member{"V": {{Source: netip.MustParseAddr("10.0.0.8"), Master: c.master, Age: c.age}}}
		r.turn(false, true, false)
		f := r.last()
		f.become(vrrpcompat.Backup)
		f.st.Other = c.heard
		f.take()
		r.known["V"][0] = Member{Source: netip.MustParseAddr("10.0.0.8")} // it has handed over
		r.turn(true, false, false)
		if got := f.take(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestHybridSyncGroupIsMasterInAllInstancesOrNone: a group is VRRP master in all its instances or in none.
func TestHybridSyncGroupIsMasterInAllInstancesOrNone(t *testing.T) {
	r := newRig(t)
	r.syncGroup(t)
	r.turn(true, false, false)
	a, b := r.speakers[0], r.speakers[1]
	a.st.Willing, b.st.Willing = true, false // another router is a better master of B
	if r.turn(true, false, true); a.st.Entitled {
		t.Error("A may be master without B")
	}
	b.st.Willing = true
	if r.turn(true, false, true); !a.st.Entitled || !b.st.Entitled {
		t.Error("not entitled though both would be master")
	}
	a.become(vrrpcompat.Master)
	b.st.Willing = false
	if r.turn(true, false, true); a.st.State == vrrpcompat.Master || r.routers["A"].slot.Permitted() {
		t.Error("A goes on without B")
	}
}

// A node that cannot speak must not own.
func TestNodeThatCannotSendVRRPDoesNotOwn(t *testing.T) {
	r := newRig(t)
	r.state.Instances = placement.InstancesOf(r.conf)
	r.file(t, "")
	if r.turn(true, false, false); len(r.Faults()) != 1 || r.up() || len(r.speakers) != 0 {
		t.Errorf("without it in the file: %v", r.Faults())
	}
	r.file(t, "vrrp hybrid\nunicast_fault_no_peer")
	if r.turn(true, false, false); len(r.Faults()) != 1 || r.up() {
		t.Errorf("without a peer: %v", r.Faults())
	}
	r.file(t, "vrrp hybrid\n")
	r.turn(true, false, false)
	f := r.last()
	f.st.Down = vrrpnet.ErrNoInterface
	if r.turn(true, false, false); len(r.Faults()) != 0 {
		t.Errorf("a router that has just begun: %v", r.Faults())
	}
	f.become(vrrpcompat.Master)
	r.turn(true, false, true)
	r.clock += 2 * downGrace
	f.st.Down = vrrpnet.ErrNotStarted
	if r.turn(true, false, true); len(r.Faults()) != 0 || !r.up() {
		t.Errorf("a router that waits for its turn: %v, up %v", r.Faults(), r.up())
	}
	f.st.Down = vrrpnet.ErrNoInterface
	if r.turn(true, false, true); len(r.Faults()) != 1 || !strings.Contains(fmt.Sprint(r.Faults()), "cannot speak VRRP") || r.up() {
		t.Errorf("without a socket: %v, up %v", r.Faults(), r.up())
	}
	f.st.Down = nil
	r.turn(true, false, true)
	f.become(vrrpcompat.Master)
	r.turn(true, false, true)
	if len(r.Faults()) != 0 || !r.up() {
		t.Errorf("with a socket again: %v, up %v", r.Faults(), r.up())
	}
	f.take()
	r.Follow(r.state, true)
	if r.Decide(true, false, []string{"V"}); f.take() != "resigns" || r.up() || len(r.Faults()) != 0 {
		t.Errorf("left out: up %v, faults %v", r.up(), r.Faults())
	}
	var none *Hybrid // a witness
	none.Follow(r.state, false)
	none.Decide(true, false, nil)
	if len(none.Faults()) != 0 || len(none.Report()) != 0 {
		t.Error("a witness has no VRRP half")
	}
}

func TestOnlyAnInstanceWithoutVRRPRetainsAddresses(t *testing.T) {
	r := newRig(t)
	retained := func() int { return len(r.routers["V"].slot.Holding.(*fakeHolding).retained) }
	for i, step := range []struct {
		mode string
		want int
	}{{"hybrid", 0}, {"off", 1}, {"hybrid", 0}} {
		r.file(t, "vrrp "+step.mode)
		r.state.Instances = placement.InstancesOf(r.conf)
		if r.turn(false, true, false); retained() > 0 {
			t.Errorf("step %d: an address has stayed retained", i)
		}
		if r.Retain([]netip.Addr{netip.MustParseAddr("10.0.0.1")}); retained() != step.want {
			t.Errorf("step %d: %d retained, want %d", i, retained(), step.want)
		}
	}
}

func TestPreemptDelayBeginsWhenAFaultEnds(t *testing.T) {
	r := newRig(t)
	r.state.Instances = placement.InstancesOf(r.conf)
	for i, step := range []struct {
		own, down bool
		want      int
	}{{true, false, 1}, {true, false, 1}, {false, false, 1}, {true, false, 2}, {true, true, 2}, {true, false, 3}} {
		r.tracked.Down = step.down
		if r.turn(step.own, false, false); r.last().delays != step.want {
			t.Errorf("step %d: the delay has begun %d times, want %d", i, r.last().delays, step.want)
		}
	}
}
