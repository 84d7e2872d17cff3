package group

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/beat"
)

// What the third voter and the LAN may give to a node of a pair.

const rigThird = "tiebreak.5"

var (
	notHeld   = pair.Grant{Voter: rigThird}
	held      = pair.Grant{Voter: rigThird, Held: true}
	heldOnLAN = pair.Grant{Voter: rigThird, Held: true, LAN: true}
)

func newPairRig(t *testing.T, g pair.Grant) *rig {
	r := newRig(t, 1).awake()
	r.peers, r.fence.pair.vote = []string{"a", "b", rigThird}, &pair.Vote{}
	t.Cleanup(r.fence.closePair)
	r.grant(g)
	return r
}

func (r *rig) grant(g pair.Grant) {
	r.fence.pair.vote.Set(g)
	r.trans.third.changed.Notify()
}

// leaseLeft returns for how long the kernel would still answer.
func (r *rig) leaseLeft() time.Duration {
	r.sink.mu.Lock()
	defer r.sink.mu.Unlock()
	return max(r.sink.until-r.now(), 0)
}

func (r *rig) standsIn() *rig {
	r.t.Helper()
	if !r.fence.leaseFromLAN(r.now(), true) {
		r.t.Fatal("no lease from the LAN")
	}
	return r
}

func TestThirdVoterSupportsOnlyItsHolder(t *testing.T) {
	for name, tt := range map[string]struct {
		grant pair.Grant
		more  []string
		want  time.Duration
	}{
		"held":               {held, nil, rigLength},
		"unsaved":            {pair.Grant{Voter: rigThird, Unsaved: true}, nil, rigLength},
		"unsaved under lan":  {pair.Grant{Voter: rigThird, Unsaved: true, LAN: true}, nil, 0},
		"not held":           {notHeld, nil, 0},
		"of another pair":    {pair.Grant{Voter: "tiebreak.2", Held: true}, nil, 0},
		"under lan":          {heldOnLAN, nil, 0},
		"beside three nodes": {held, []string{"c"}, 0},
	} {
		r := newPairRig(t, tt.grant)
		r.peers = append(r.peers, tt.more...)
		r.fence.acknowledged(2, "c", r.now())
		if r.fence.lead(2); r.leaseLeft() != tt.want {
			t.Errorf("%s: a lease of %v, want %v", name, r.leaseLeft(), tt.want)
		}
	}
}

// Each request waits for the vote, even on a stand-in, and passes the fence after that wait.
func TestThirdVoterRepliesOnlyToItsHolder(t *testing.T) {
	requests := map[string]func(*leaseTransport) error{
		"vote": func(t *leaseTransport) error {
			return t.RequestVote(rigThird, rigThird, vote(2, "a"), &raft.RequestVoteResponse{})
		},
		"append": func(t *leaseTransport) error {
			return t.AppendEntries(rigThird, rigThird, entries(2, "a"), &raft.AppendEntriesResponse{})
		},
		"snapshot": func(t *leaseTransport) error {
			return t.InstallSnapshot(rigThird, rigThird, snapshotOf(2, "a"), &raft.InstallSnapshotResponse{}, nil)
		},
	}
	for name, request := range requests {
		for meanwhile, happen := range map[string]func(*rig){
			"nothing":        func(*rig) {},
			"a newer leader": func(r *rig) { r.fence.heard(3, "b") },
			"a shutdown":     func(r *rig) { r.trans.third.closing.Store(true) },
		} {
			testutil.Synctest(t, func(t *testing.T) {
				r := newPairRig(t, pair.Grant{Voter: rigThird, LAN: true}).standsIn()
				r.group.candidate, r.group.leader = 2, 2
				result := make(chan error, 1)
				go func() { result <- request(r.trans) }()
				if synctest.Wait(); len(result) > 0 {
					t.Fatalf("%s: a reply without the vote: %v", name, <-result)
				}
				r.grant(pair.Grant{Voter: rigThird, Unsaved: true})
				if synctest.Wait(); len(result) > 0 {
					t.Fatalf("%s: a reply to an unsaved holder: %v", name, <-result)
				}
				happen(r)
				r.grant(heldOnLAN)
				if err := <-result; (err == nil) != (meanwhile == "nothing") {
					t.Errorf("%s after %s: %v", name, meanwhile, err)
				}
			})
		}
	}
}

func TestHolderWithdrawsItsReleaseAlone(t *testing.T) {
	r := newPairRig(t, held).leads(2)
	r.fence.release(2, []string{"b"})
	r.sink.revoked = 0 // the owner may open its gate again in the same term
	if r.fence.renew(); r.leaseLeft() != 0 {
		t.Error("the third voter has undone a release")
	}
	if r.fence.withdrawRelease(); r.leaseLeft() != rigLength {
		t.Error("no lease after the withdrawal")
	}
	if !granted(r.ask(vote(3, "b"))) || r.leaseLeft() != 0 {
		t.Error("the vote for the released peer has not ended the lease")
	}
}

func TestLANKeepsOnlyARunningLease(t *testing.T) {
	r := newPairRig(t, heldOnLAN).leads(2)
	r.pass(rigLength / 2)
	asked := r.now()
	r.pass(time.Millisecond)
	if r.fence.leaseFromLAN(asked, false); r.leaseLeft() != rigLength-time.Millisecond {
		t.Errorf("a lease of %v does not count from the question", r.leaseLeft())
	}
	r.pass(rigLength)
	if r.fence.leaseFromLAN(r.now(), false) {
		t.Error("a lease that had ended was kept")
	}
}

func TestLANGivesNoLeaseUnlessAllConditionsHold(t *testing.T) {
	for name, obstacle := range map[string]func(*rig){
		"during a promise":             func(r *rig) { r.ask(entries(2, "b")); r.pass(rigPromise - 1) },
		"under a register":             func(r *rig) { r.grant(notHeld) },
		"at the start":                 func(r *rig) { r.fence.startupHold = true },
		"to a node that is fenced out": func(r *rig) { r.fence.fenceOut("a copy") },
		"after the pair end":           func(r *rig) { r.peers = []string{"a", "b", "c"} },
	} {
		r := newPairRig(t, heldOnLAN)
		if obstacle(r); r.fence.leaseFromLAN(r.now(), true) {
			t.Errorf("a lease %s", name)
		}
	}
}

func TestStandInPromisesNothing(t *testing.T) {
	r := newPairRig(t, heldOnLAN).standsIn()
	r.trans.SetHeartbeatHandler(r.respond)
	if send, promised := r.fence.grants(2, "b", true); !send || promised {
		t.Errorf("vote: sent %t, with a promise %t", send, promised)
	}
	if !fromStandIn(r.ask(entries(2, "b")).Response.(*raft.AppendEntriesResponse)) {
		t.Error("an acknowledgement is not marked")
	}
	if got := r.trans.receiveBeat(Sender{ID: "b"}, "b", 2); got.Verdict != beat.Unheard {
		t.Errorf("beat: %+v", got)
	}
	if r.fence.releaseReceived(2, 1); r.fence.renewPromise(2, 1, "b") {
		t.Error("a promise was renewed")
	}
	if r.leaseLeft() != rigLength {
		t.Error("the addresses have paused")
	}
	if r.fence.yieldLAN(); r.leaseLeft() != 0 || !r.fence.renewPromise(2, 1, "b") {
		t.Error("the node still stands in after it has yielded")
	}
}

func TestShunnedLeaderDoesNotRenewThePromise(t *testing.T) {
	r := newPairRig(t, heldOnLAN)
	r.trans.SetHeartbeatHandler(r.respond)
	r.ask(entries(2, "b"))
	r.fence.pair.vote.Shun(r.now() + 2*rigPromise)
	r.pass(rigPromise - 1)
	if a := r.ask(entries(2, "b")); !errors.Is(a.Error, errShunned) {
		t.Errorf("an append: %+v", a)
	}
	if got := r.receiveBeat(2, "b"); got.Verdict != beat.Failed {
		t.Errorf("a beat: %+v", got)
	}
	if r.fence.leaseFromLAN(r.now(), true) {
		t.Error("the last promise was broken")
	}
	r.pass(1)
	r.standsIn().pass(rigPromise)
	if a := r.ask(entries(2, "b")); a.Error != nil {
		t.Errorf("the refusal does not end: %v", a.Error)
	}
}

func TestRepliesOfAStandInDoNotExtendALease(t *testing.T) {
	r := newPairRig(t, heldOnLAN)
	r.fence.lead(2)
	err := errors.Join(
		r.trans.answer("b", 2, 0, r.now(), 0, markStandIn(&raft.AppendEntriesResponse{Term: 2, Success: true})),
		r.trans.InstallSnapshot("b", "b", snapshotOf(2, "a"), &raft.InstallSnapshotResponse{}, nil))
	if err != nil || r.leaseLeft() != 0 || len(r.trans.standIn) == 0 {
		t.Errorf("a lease of %v, %d signals to yield, %v", r.leaseLeft(), len(r.trans.standIn), err)
	}
}

func TestLeaderKnowsOfAStandInUntilAnotherReplyOrForALease(t *testing.T) {
	for name, end := range map[string]func(r *rig){
		"an ordinary reply": func(r *rig) { r.pass(time.Millisecond); r.fence.acknowledged(2, "b", r.now()) },
		"no reply":          func(r *rig) { r.pass(rigLength) },
	} {
		r := newPairRig(t, heldOnLAN)
		r.fence.lead(2)
		r.pass(time.Millisecond)
		err := r.trans.answer("b", 2, 0, r.now(), 0, markStandIn(&raft.AppendEntriesResponse{Term: 2, Success: true}))
		if err != nil || !r.fence.pairView().Contested || r.fence.receivesUntil() != r.now()+rigLength {
			t.Errorf("after a marked reply: %+v, %v", r.fence.pairView(), err)
		}
		if end(r); r.fence.pairView().Contested {
			t.Errorf("%s: the lease is still contested", name)
		}
	}
}

func TestDeposedLeaderIsAStandInUntilItsGateShuts(t *testing.T) {
	r := newPairRig(t, heldOnLAN).standsIn()
	r.pass(rigLength / 2)
	r.leads(2).fence.revoke(2)
	if r.pass(rigLength - 1); r.leaseLeft() > 0 && !r.fence.onLAN() {
		t.Error("the kernel answers, and the replies are not marked")
	}
}

func TestReleaseEndsTheLeaseFromTheLAN(t *testing.T) {
	r := newPairRig(t, heldOnLAN).leads(2).standsIn()
	if r.fence.release(2, []string{"b"}); r.leaseLeft() != 0 || r.fence.onLAN() {
		t.Error("the node answers after its release")
	}
}

func TestReleaseEndsWhenAllReleasedVotersAreRemoved(t *testing.T) {
	r := newPairRig(t, heldOnLAN).leads(2)
	r.fence.release(2, []string{"b"})
	r.sink.revoked = 0 // the owner may open its gate again in the same term
	if r.fence.renew(); r.leaseLeft() != 0 {
		t.Error("a lease while the released peer is a voter")
	}
	r.fence.voters = []string{"a", rigThird}
	if r.fence.renew(); r.leaseLeft() != rigLength {
		t.Error("no lease after the removal of the released peer")
	}
}
