package group

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A lease that one process carries to the next.

// continuing returns a process that continues a lease of term 2, and whether it has ended that lease.
func continuing(t *testing.T, termOnDisk uint64) (_ *rig, ended *bool) {
	r, ended := newRig(t, termOnDisk), new(bool)
	r.fence.continueLease(Carried{Term: 2, Until: r.now() + rigLength, End: func() { *ended = true }})
	return r, ended
}

func (r *rig) campaignsIn(term uint64) bool {
	return r.trans.RequestVote("b", "b", vote(term, "a"), &raft.RequestVoteResponse{}) == nil
}

func TestOnlyALeaseFromTheVotersIsCarried(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	if c, ok := r.fence.carry(rigLength/2, func() {}); !ok || c.Term != 2 || c.Until != r.now()+rigLength {
		t.Errorf("carried %t: term %d for %v, want the lease", ok, c.Term, c.Until-r.now())
	}
	r.pass(rigLength / 2)
	standIn := newPairRig(t, heldOnLAN).leads(2).standsIn()
	for name, r := range map[string]*rig{"a short lease": r, "a follower's": newRig(t, 1).awake(), "a stand-in's": standIn} {
		if _, ok := r.fence.carry(rigLength/2, func() {}); ok {
			t.Errorf("%s was carried", name)
		}
	}
}

func TestCarriedLeaseEndsBeforeItsNodeHelpsAnother(t *testing.T) {
	for name, help := range map[string]func(*rig){
		"a vote":     func(r *rig) { r.ask(vote(4, "b")) },
		"a release":  func(r *rig) { r.fence.release(r.fence.newest, []string{"b", "c"}) },
		"fenced out": func(r *rig) { r.fence.fenceOut("a clone") },
	} {
		first, ended := newRig(t, 1).awake().leads(2), false
		first.fence.carry(0, func() { ended = true })
		if help(first); !ended {
			t.Errorf("%s: the process that carries the lease has kept it", name)
		}
		next, endedThere := continuing(t, 2)
		if !next.campaignsIn(3) || *endedThere {
			t.Fatal("the next process waits before it campaigns, or ends the lease for that")
		}
		if help(next.leads(3)); !*endedThere {
			t.Errorf("%s: the next process has kept the lease", name)
		}
	}
}

func TestProcessWithAnOlderDiskContinuesNothing(t *testing.T) {
	if r, ended := continuing(t, 1); !*ended || r.campaignsIn(2) {
		t.Errorf("the lease has ended: %t; want that, and no campaign", *ended)
	}
}

func TestShorterPromiseWaitsForACarriedLease(t *testing.T) {
	r, _ := continuing(t, 2)
	if r.pass(rigLength - time.Millisecond); r.fence.shortened() {
		t.Error("the voters may shorten their promises while the lease runs")
	}
	if r.pass(time.Millisecond); !r.fence.shortened() {
		t.Error("the timeout cannot fall after the lease")
	}
}
