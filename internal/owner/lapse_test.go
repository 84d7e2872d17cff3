package owner

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// A leaseRig is an owner in term 7 whose lease and clock the test controls. Its transfers fail.
type leaseRig struct {
	fakeGroup
	now      time.Duration
	standing group.Status
	heard    group.HeardLeader
	transfer time.Duration // how long a transfer takes
	keeper   strayKeeper
	log      bytes.Buffer
	moves    []state.Move
}

func (r *leaseRig) Status() group.Status               { return r.standing }
func (r *leaseRig) HeardLeaders() [2]group.HeardLeader { return [2]group.HeardLeader{r.heard} }
func (r *leaseRig) Transfer(context.Context, string, string, bool) error {
	time.Sleep(r.transfer)
	return errors.New("timeout")
}

func leased(term uint64) group.Status {
	return group.Status{Leading: true, Term: term, LeaseUntil: time.Hour}
}

func newLeaseRig(t *testing.T) *leaseRig {
	r := newStandbyRig()
	r.step(t, leased(7))
	r.log.Reset()
	r.moves = nil
	return r
}

// newStandbyRig is a leaseRig before its takeover.
func newStandbyRig() *leaseRig {
	r := &leaseRig{now: time.Minute}
	r.state = state.State{ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {Name: "lb1"}, "id2": {Name: "lb2"}, "w": {Witness: true}}}
	r.o = ownerOf(&r.fakeGroup)
	c := &r.o.cfg
	c.Group, c.Keeper, c.Log = r, &r.keeper, slog.New(slog.NewTextHandler(&r.log, nil))
	c.Now = func() time.Duration { return r.now }
	c.Record = func(m state.Move) { r.moves = append(r.moves, m) }
	return r
}

// step runs one iteration, 100 ms later. The gate must be open exactly while the lease is valid.
func (r *leaseRig) step(t *testing.T, s group.Status) {
	t.Helper()
	r.now, r.standing = r.now+100*time.Millisecond, s
	checkedStep(t, r.o)
	valid := s.LeaseUntil > r.now
	if _, open := r.o.cfg.Gate.Term(); open != valid || r.o.View().Owning != valid || r.told.Owning != valid {
		t.Fatalf("with %+v: gate open %v, view %+v, report %+v", s, open, r.o.View(), r.told)
	}
}

func (r *leaseRig) mustHold(t *testing.T, want bool) {
	t.Helper()
	if holds := r.o.View().Holds(r.now); holds != want || r.keeper.wanted.Own != want {
		t.Fatalf("routes and hooks stay: %v; addresses stay: %v; want %v", holds, r.keeper.wanted.Own, want)
	}
}

func TestShortLapseIsNoTransition(t *testing.T) {
	for name, tt := range map[string]struct {
		during group.Status
		heard  group.HeardLeader
		term   uint64
	}{
		"expired":              {during: group.Status{Leading: true, Term: 7, LeaseUntil: time.Minute}, term: 7},
		"released":             {during: group.Status{Leading: true, Term: 7}, term: 7},
		"re-elected":           {during: group.Status{Term: 8}, term: 8},
		"re-elected unnoticed": {during: leased(7), term: 8},
		"a witness has led":    {during: group.Status{Term: 8, LeaderID: "w"}, heard: group.HeardLeader{NodeID: "w", Term: 8}, term: 9},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLeaseRig(t)
			r.heard, r.o.leader.pinned = tt.heard, true
			for _, s := range []group.Status{tt.during, tt.during, leased(tt.term), leased(tt.term)} {
				r.step(t, s)
				r.mustHold(t, true)
			}
			if v := r.o.View(); v.FirstTerm != 7 || v.Term != tt.term || !r.o.leader.pinned {
				t.Errorf("view %+v, pinned %v", v, r.o.leader.pinned)
			}
			if log := r.log.String(); strings.Count(log, "\n") != 1 || len(r.moves) != 1 {
				t.Errorf("want one history entry and one log line, got %+v and\n%s", r.moves, log)
			}
		})
	}
}

// A slowKeeper has not applied its addresses until the test says so.
type slowKeeper struct {
	strayKeeper
	applied bool
}

func (k *slowKeeper) Status() vip.Status { return vip.Status{Applied: k.applied} }

func TestLapseDuringTakeoverKeepsTheMoveInTheHistory(t *testing.T) {
	const ms = time.Millisecond
	for name, term := range map[string]uint64{"same term": 7, "re-elected": 8} {
		t.Run(name, func(t *testing.T) {
			r, keeper := newStandbyRig(), &slowKeeper{}
			r.o.cfg.Keeper = keeper
			r.state.Moves = []state.Move{{Group: r.o.cfg.Name, Term: 6, To: "lb2"}}
			r.heard = group.HeardLeader{NodeID: "id2", Term: 6, At: r.now - 300*ms}
			for _, s := range []group.Status{leased(7), {Term: 7}, leased(term)} {
				r.step(t, s)
			}
			keeper.applied = true
			r.step(t, leased(term))

			if len(r.moves) != 2 {
				t.Fatalf("the owner recorded %+v; want the move and the lapse", r.moves)
			}
			move, lapse := r.moves[0], r.moves[1]
			if move.From != "lb2" || move.To != "lb1" || move.Term != 7 || move.Gap != 500*ms || cause.Of(move.Reason) != cause.Election {
				t.Errorf("the first entry is %+v; want an election from lb2 to lb1 in term 7, with a gap of 500 ms", move)
			}
			if lapse.From != "lb1" || lapse.To != "lb1" || lapse.Term != term || lapse.Gap != 100*ms {
				t.Errorf("the second entry is %+v; want a lapse of lb1 in term %d, with a gap of 100 ms", lapse, term)
			}
		})
	}
}

func TestWitnessInATakeoversLapseCausesNoFalseReason(t *testing.T) {
	r, keeper := newStandbyRig(), &slowKeeper{}
	r.o.cfg.Keeper = keeper
	r.state.Moves = []state.Move{{Group: r.o.cfg.Name, Term: 6, To: "lb2"}}
	r.step(t, leased(7))
	r.heard = group.HeardLeader{NodeID: "w", Term: 8, At: r.now}
	r.step(t, group.Status{Term: 8, LeaderID: "w"})
	keeper.applied = true
	r.step(t, leased(9))
	if len(r.moves) != 1 || r.moves[0].Term != 9 {
		t.Errorf("the owner recorded %+v; want only the lapse, in term 9", r.moves)
	}
}

func TestLongLapseEndsOwnership(t *testing.T) {
	for name, event := range map[string]func(*leaseRig){
		"after the grace period":   func(r *leaseRig) { r.now += time.Second },
		"with another leader":      func(r *leaseRig) { r.heard = group.HeardLeader{NodeID: "id2", Term: 8} },
		"with an unseen term":      func(r *leaseRig) { r.heard = group.HeardLeader{NodeID: "w", Term: 9} },
		"when the node is drained": func(r *leaseRig) { r.drained = true },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLeaseRig(t)
			r.step(t, group.Status{Term: 7})
			changed := r.o.Changed()
			event(r)
			r.step(t, group.Status{Term: 9})
			r.mustHold(t, false)
			if changed == r.o.Changed() || strings.Count(r.log.String(), "not owner any more") != 1 {
				t.Errorf("observers woken: %v; log:\n%s", changed != r.o.Changed(), &r.log)
			}
			r.drained = false
			if r.step(t, leased(10)); r.o.View().FirstTerm != 10 {
				t.Errorf("hooks would not run again: %+v", r.o.View())
			}
		})
	}
}

func TestNoGraceWithoutGuard(t *testing.T) {
	r := newLeaseRig(t)
	r.o.cfg.Silent = false
	r.step(t, group.Status{Term: 7})
	r.mustHold(t, false)
}

func TestNopreemptOutlastsLapse(t *testing.T) {
	r := newLeaseRig(t)
	r.other = func(n *policy.Node) { n.Priority, n.NoPreempt = 200, true }
	r.step(t, group.Status{Leading: true, Term: 7})
	if r.step(t, leased(7)); slices.Contains(r.did, "prepare") {
		t.Errorf("did %q", r.did)
	}
}

func TestFailedHandoverIsALapse(t *testing.T) {
	r := newLeaseRig(t)
	if r.o.handOver(t.Context(), "id2", "test", true) == nil {
		t.Fatal("the handover succeeded")
	}
	r.mustHold(t, true)
	r.step(t, group.Status{Leading: true, Term: 7})
	r.mustHold(t, true)
}

// The watchdog is fed while a handover waits for a frozen node, but not for ever.
func TestWatchdogDuringHandover(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		r := newLeaseRig(t)
		r.state.Heartbeat.Current, r.transfer = 10*time.Second, time.Hour
		var beats atomic.Int64
		r.o.cfg.Beat = func() { beats.Add(1) }
		done := make(chan error)
		go func() { done <- r.o.handOver(t.Context(), "id2", "test", true) }()
		for i := range 10 {
			if time.Sleep(3 * time.Second); beats.Swap(0) == 0 {
				t.Errorf("not fed for 3 s after %d s", 3*i)
			}
		}
		time.Sleep(time.Minute)
		beats.Store(0)
		if err := <-done; err == nil || beats.Load() != 0 {
			t.Errorf("a hung handover fed the watchdog %d times, and returned %v", beats.Load(), err)
		}
	})
}

// A slowConsent takes as long as hundreds of virtual routers do to start or stop.
type slowConsent struct {
	Consent
	follow func()
}

func (c slowConsent) Follow(*state.State, bool) { c.follow() }

func TestSlowIterationEndsOnlyALeaseThatWasNotRenewed(t *testing.T) {
	for _, renewed := range []bool{true, false} {
		r := newLeaseRig(t)
		r.standing.LeaseUntil = r.now + 300*time.Millisecond
		r.o.cfg.Consent = slowConsent{r.o.cfg.Consent, sync.OnceFunc(func() {
			if r.now += 400 * time.Millisecond; renewed {
				r.standing.LeaseUntil = r.now + 300*time.Millisecond
			}
		})}
		checkedStep(t, r.o)
		if _, open := r.o.cfg.Gate.Term(); open != renewed || r.o.lapse.active() == renewed {
			t.Errorf("renewed %v: gate open %v, lapse %+v", renewed, open, r.o.lapse)
		}
	}
}
