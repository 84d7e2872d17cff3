package group

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
)

// A heartbeat timeout that changes.

func TestHeartbeatChangePromisesTheLongerAndCountsTheShorterTimeout(t *testing.T) {
	for _, h := range []state.HeartbeatSetting{
		{Current: 100 * time.Millisecond, Previous: 300 * time.Millisecond},
		{Current: 300 * time.Millisecond, Previous: 100 * time.Millisecond},
	} {
		if h.Promise() != 300*time.Millisecond || h.Counted() != 100*time.Millisecond {
			t.Errorf("%+v: promise %v, counted %v: want the longer and the shorter", h, h.Promise(), h.Counted())
		}
	}
	r := newRig(t, 1).awake()
	r.fence.setTiming(1, 3*rigPromise, rigLength)
	r.ask(entries(2, "b"))
	r.fence.setTiming(2, rigPromise, rigLength) // settled: the running promise stays
	r.pass(2 * rigPromise)
	if granted(r.ask(vote(3, "c"))) {
		t.Error("a running promise was shortened")
	}
}

// A voter that has heard the request before it knew of the change has promised less.
func TestLongerLeaseNeedsAcknowledgementsSentAfterTheChange(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	old := r.now()
	r.pass(10 * time.Millisecond)
	r.fence.setTiming(1, 10*rigPromise, 10*rigLength)
	if _, until := r.fence.until(); until != old+rigLength {
		t.Errorf("evidence of before the change: lease until %v after it, want %v", until-old, rigLength)
	}
	r.pass(10 * time.Millisecond)
	sent := r.now()
	r.net.before = func() { // the change is made while a request is under way
		r.pass(10 * time.Millisecond)
		r.fence.setTiming(2, 10*rigPromise, rigLength)
		r.fence.setTiming(3, 10*rigPromise, 10*rigLength)
		r.pass(10 * time.Millisecond)
	}
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	if _, until := r.fence.until(); until != sent+rigLength {
		t.Errorf("a request of before the change: lease until %v after it, want %v", until-sent, rigLength)
	}
	r.net.before = nil
	sent = r.now()
	r.pass(1)
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	if _, until := r.fence.until(); until != sent+1+10*rigLength {
		t.Errorf("a request of after the change: lease until %v after it, want %v", until-sent, 10*rigLength)
	}
}

// The owner is frozen with a lease by the longer promise. A voter that is restarted then
// has forgotten that promise, and must not start with a shorter one.
func TestShorterPromiseWaitsForLongerLeases(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	r.fence.setTiming(1, 10*rigPromise, 10*rigLength)
	r.pass(1)
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	_, until := r.fence.until()
	if until != r.now()+10*rigLength || !r.fence.shortened() {
		t.Fatalf("lease for %v, shortened %v", until-r.now(), r.fence.shortened())
	}
	r.fence.setTiming(2, 10*rigPromise, rigLength)
	for r.now() < until {
		if r.fence.shortened() {
			t.Fatalf("said to be over while a lease runs for %v", until-r.now())
		}
		r.pass(rigLength)
	}
	if !r.fence.shortened() {
		t.Error("waits although no longer lease runs")
	}
}

// Voters may have a shorter promise, long since, than whoever has just been elected knows.
func TestNewLeaderUsesTheLeaseLengthOfItsCommittedState(t *testing.T) {
	r := newRig(t, 1).awake()
	r.peers = []string{"a", "b", "c", "d", "e"}
	r.fence.setTiming(1, 10*rigPromise, 10*rigLength)
	r.pass(1)
	sent := r.now()
	for _, voter := range []string{"b", "c", "d"} { // before this node has applied the log
		r.fence.acknowledged(2, voter, sent)
	}
	r.fence.setTiming(2, rigPromise, rigLength)
	r.fence.lead(2)
	if _, until := r.fence.until(); until != sent+rigLength {
		t.Errorf("lease until %v after the request, want %v", until-sent, rigLength)
	}
}

func TestTimingFollowsTheNewestState(t *testing.T) {
	r := newRig(t, 1).awake()
	r.fence.setTiming(5, 3*rigPromise, 2*rigLength)
	r.fence.setTiming(4, rigPromise, rigLength)
	r.fence.setTiming(0, rigPromise, rigLength)
	if promise, length := r.fence.timing(); promise != 3*rigPromise || length != 2*rigLength {
		t.Errorf("promise %v, length %v: an older state came late and counts", promise, length)
	}
	r.fence.setTiming(6, rigPromise, rigLength)
	if promise, length := r.fence.timing(); promise != rigPromise || length != rigLength {
		t.Errorf("promise %v, length %v: the newest state does not count", promise, length)
	}
}

// A process that starts applies its log again, from states that are older than the one
// that it told its leader of.
func TestLogReplayDoesNotShortenThePromise(t *testing.T) {
	directed(t, 3, func(s *sim, _ *simHost, others []*simHost) {
		h := others[0]
		h.kill()
		h.cache = store.Cache{Heartbeat: state.HeartbeatSetting{Current: 5 * s.hb, Previous: s.hb}, Version: 1 << 40}
		h.boot()
		s.within(time.Second, "the log is applied again", func() bool { return h.proc.group.machine.state.Load().Founded() })
		s.advance(time.Second)
		if promise, _ := h.proc.group.fence.timing(); promise != 5*s.hb {
			t.Errorf("promises %v, had promised %v", promise, 5*s.hb)
		}
	})
}
