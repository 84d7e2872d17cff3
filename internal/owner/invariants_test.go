package owner

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/policy"
)

// checkedStep runs one iteration, and checks the invariants after it.
func checkedStep(t *testing.T, o *Owner) time.Duration {
	t.Helper()
	next := o.step(t.Context())
	checkInvariants(t, o)
	return next
}

// checkInvariants checks what the comments of Owner and its parts promise after each iteration and each request.
func checkInvariants(t *testing.T, o *Owner) {
	t.Helper()
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\nstate %d, lapse %+v, periods %+v, stand-in %+v", invariant, o.state, o.lapse, o.periods, o.standIn)
		}
	}
	owns := o.state == owning
	check(!owns || !o.lapse.active(), "an owner has no lapse")
	term, open := o.cfg.Gate.Term()
	ownsInGatesTerm := owns && term == o.periods.term
	check(!open || ownsInGatesTerm, "the gate is open only for an owner, in its term")
	if o.lapse.active() {
		var grace time.Duration
		if o.cfg.Silent {
			grace = lapseGrace
		}
		check(o.lapse.term == o.periods.term, "a lapse has the term of the last period")
		check(o.lapse.until == o.lapse.since+grace, "only a guard gives a grace period, of lapseGrace")
	}
	check(!o.periods.recorded || o.periods.upAt > 0, "a recorded period has upAt")
	check(o.periods.firstTerm <= o.periods.term, "firstTerm does not exceed term")
	check(o.standIn.unrecorded == nil || o.standIn.took, "only a stand-in's takeover is unrecorded")
}

// A walk changes the surroundings of an owner at random. Each part of its handovers can fail.
type walk struct {
	*leaseRig
	random        *rand.Rand
	addresses     slowKeeper
	triedHandover bool
}

func (w *walk) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *walk) mayFail() error {
	if w.oneIn(3) {
		return errors.New("timeout")
	}
	return nil
}

func (w *walk) Prepare(context.Context, string) error {
	w.triedHandover = true
	return w.mayFail()
}

func (w *walk) Transfer(context.Context, string, string, bool) error {
	err := w.mayFail()
	if err == nil {
		w.follow("id2")
	}
	return err
}

// follow lets another node lead in the next term.
func (w *walk) follow(id string) {
	w.standing = group.Status{Term: w.standing.Term + 1, LeaderID: id}
	w.heard = group.HeardLeader{NodeID: id, Term: w.standing.Term, At: w.now}
}

func (w *walk) changeSurroundings() {
	w.now += time.Duration(1+w.random.IntN(400)) * time.Millisecond
	w.addresses.applied = !w.oneIn(3)
	term, until := w.standing.Term+w.random.Uint64N(2), w.now+2*time.Second
	switch w.random.IntN(16) {
	case 0, 1, 2, 3:
		w.standing = group.Status{Leading: true, Term: term, Since: w.now, LeaseUntil: until}
	case 4:
		w.standing = group.Status{StandIn: true, Term: term, LeaseUntil: until}
	case 5:
		w.standing.LeaseUntil = 0
		w.o.cfg.Sink.Revoke(w.standing.Term)
	case 6:
		w.follow([]string{"id2", "w"}[w.random.IntN(2)])
	case 7:
		w.drained = w.oneIn(3)
	case 8:
		otherIsBetter := w.oneIn(3)
		w.other = func(n *policy.Node) {
			if otherIsBetter {
				n.Priority = 200
			}
		}
	}
	if w.standing.LeaseUntil > w.now {
		w.o.cfg.Sink.Renew(w.standing.Term, w.standing.LeaseUntil)
	}
}

// iterate runs one iteration. It also checks the invariants that need the iteration's inputs and effects.
func (w *walk) iterate(t *testing.T) {
	o, hasLease := w.o, w.standing.LeaseUntil > w.now
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\nat %v with %+v: state %d, lapse %+v", invariant, w.now, w.standing, o.state, o.lapse)
		}
	}
	w.triedHandover = false
	checkedStep(t, o)
	owns, lapsed := o.state == owning, o.lapse.active()
	check(!owns || hasLease, "an owner has a valid lease")
	if w.triedHandover {
		return
	}
	check(w.addresses.wanted.Own == (owns || lapsed), "the Keeper keeps the addresses exactly while the node owns or has lapsed")
	inGracePeriod := o.cfg.Silent && w.now < o.lapse.until
	check(!lapsed || inGracePeriod, "a lapse ends with its grace period")
	check(o.View().Owning == owns, "the view has the state")
	check(w.told.Owning == owns, "the report has the state")
}

func TestRandomEventsKeepTheInvariants(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := &walk{leaseRig: newStandbyRig(), random: rand.New(rand.NewPCG(seed, 0))}
			w.standing.Term = 1
			w.o.cfg.Group, w.o.cfg.Keeper, w.o.cfg.Silent = w, &w.addresses, !w.oneIn(4)
			for range 300 {
				if w.changeSurroundings(); w.oneIn(20) {
					w.o.request(t.Context(), &Request{Manual: true, done: make(chan error, 1)})
					checkInvariants(t, w.o)
				}
				w.iterate(t)
			}
		})
	}
}
