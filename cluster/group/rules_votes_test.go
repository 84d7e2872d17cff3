package group

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// Whom a voter may help, and when.

func TestRestartedVoterWaitsBeforeItVotesOrCampaigns(t *testing.T) {
	r := newRig(t, 4)
	r.pass(rigPromise - time.Millisecond)
	if granted(r.ask(vote(5, "b"))) || r.raftAsked() != 0 {
		t.Error("a voter that has just started voted")
	}
	if err := r.trans.RequestVote("b", "b", vote(5, "a"), &raft.RequestVoteResponse{}); !errors.Is(err, errPromised) {
		t.Errorf("a voter that has just started stands: %v", err)
	}
	r.pass(time.Millisecond)
	if !granted(r.ask(vote(5, "b"))) {
		t.Error("no vote after the promise")
	}
}

func TestVoterUnderAPromiseVotesForNobodyElse(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	before := r.raftAsked()
	r.pass(rigPromise / 3)
	asked := vote(3, "c")
	asked.LeadershipTransfer = true
	if granted(r.ask(asked)) {
		t.Error("voted while bound, for a candidate that says it is a hand-over")
	}
	if granted(r.ask(&raft.RequestPreVoteRequest{RPCHeader: from("c"), Term: 3})) {
		t.Error("pre-voted while bound")
	}
	if r.raftAsked() != before {
		t.Error("Raft was asked, and may have changed its term")
	}
	if !granted(r.ask(vote(3, "b"))) {
		t.Error("no vote for the node it is bound to")
	}
}

// Raft would refuse until its own randomized timer says that the leader is gone.
func TestVoterVotesWhenItsPromiseEndsDespiteRaftsTimer(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	r.pass(rigPromise)
	r.ask(vote(3, "c"))
	r.mu.Lock()
	defer r.mu.Unlock()
	req, ok := r.asked[len(r.asked)-1].(*raft.RequestVoteRequest)
	if !ok || !req.LeadershipTransfer {
		t.Errorf("Raft was asked %+v, want the flag that ends its own waiting", r.asked[len(r.asked)-1])
	}
}

// A refusal would cost the candidate a whole new random timeout.
func TestPreVoteIsHeldUntilThePromiseEnds(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	r.pass(rigPromise - 20*time.Millisecond)
	time.AfterFunc(5*time.Millisecond, func() { r.pass(20 * time.Millisecond) })
	if !granted(r.ask(&raft.RequestPreVoteRequest{RPCHeader: from("c"), Term: 3})) {
		t.Error("refused 20 ms before the promise ended")
	}
}

func TestVoteIsHeldUntilThePromiseEnds(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		testutil.Synctest(t, func(t *testing.T) {
			const left = 2 * time.Millisecond
			r := newRig(t, 1).awake()
			r.ask(entries(2, "b"))
			r.pass(rigPromise - left)
			time.AfterFunc(left, func() {
				if renewed {
					r.ask(entries(2, "b"))
				}
				r.pass(left)
			})
			if got := granted(r.ask(vote(3, "c"))); got == renewed {
				t.Errorf("promise renewed meanwhile: %t; vote granted: %t", renewed, got)
			}
		})
	}
}

func TestVoterUnderAPromiseDoesNotCampaign(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	if err := r.trans.RequestVote("c", "c", vote(3, "a"), &raft.RequestVoteResponse{}); !errors.Is(err, errPromised) {
		t.Errorf("RequestVote: %v", err)
	}
	if err := r.trans.RequestPreVote("c", "c", &raft.RequestPreVoteRequest{Term: 3}, &raft.RequestPreVoteResponse{}); !errors.Is(err, errPromised) {
		t.Errorf("RequestPreVote: %v", err)
	}
	if len(r.net.sent) != 0 {
		t.Errorf("sent %v", r.net.sent)
	}
}

func TestVoteIsWithheldAfterHearingALeader(t *testing.T) {
	r := newRig(t, 1).awake()
	inner := r.raft
	r.raft = func(command any) any {
		if _, ok := command.(*raft.RequestVoteRequest); ok {
			r.fence.heard(2, "b") // while Raft writes the vote to disk
		}
		return inner(command)
	}
	if granted(r.ask(vote(2, "c"))) {
		t.Error("voted for c, having promised b not to")
	}
}

func TestCandidateMakesNoPromiseInAnOlderTerm(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	r.fence.releaseReceived(2, 1)
	if err := r.trans.RequestVote("c", "c", vote(3, "a"), &raft.RequestVoteResponse{}); err != nil {
		t.Fatal(err)
	}
	if r.fence.renewPromise(2, 1, "b") {
		t.Error("bound to b in term 2, having asked for votes in term 3")
	}
}

// A copy of the leader's data directory is no leader that its voters follow.
func TestPromiseIsMadeToAProcessNotToItsClone(t *testing.T) {
	r := newRig(t, 1).awake()
	as := func(boot string, command any) raft.RPCResponse {
		answers := make(chan raft.RPCResponse, 1)
		r.net.consumer <- raft.RPC{Command: command, RespChan: answers, Reader: &senderReader{from: Sender{ID: "b", Boot: boot}}}
		return <-answers
	}
	as("1111111111111111", entries(2, "b"))
	if granted(as("2222222222222222", vote(3, "b"))) {
		t.Error("voted for a copy of the leader while bound to the original")
	}
	if !granted(as("1111111111111111", vote(3, "b"))) {
		t.Error("did not vote for the leader that it follows")
	}
	if id, _ := r.fence.promise.Holder(); nodeOf(id) != "b" {
		t.Errorf("follows %q", id)
	}
}

// A process that has started votes, and neither stands nor owns before it has asked all
// members whether the cluster has gone on without it.
func TestNodeInStartUpHoldNeitherCampaignsNorOwns(t *testing.T) {
	r := newRig(t, 1).awake()
	r.fence.startupHold = true
	if !granted(r.ask(vote(2, "b"))) {
		t.Error("did not vote")
	}
	r.pass(10 * rigPromise)
	if r.fence.promiseLeft("a") <= 0 || r.fence.campaigns(3) {
		t.Error("stands for election")
	}
	if err := r.send(3); err != nil {
		t.Fatal(err)
	}
	r.fence.lead(3)
	if _, until := r.fence.until(); until != 0 || r.sink.until != 0 {
		t.Error("has a lease")
	}
	r.fence.endStartupHold()
	if _, until := r.fence.until(); until == 0 || r.sink.until != until {
		t.Error("has no lease afterwards")
	}
	if r.fence.promiseLeft("a") > 0 {
		t.Error("does not stand afterwards")
	}
}

func TestFencedOutNodeNeitherCampaignsNorAcknowledges(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	r.fence.fenceOut("two hold its identity")
	if _, until := r.fence.until(); until != 0 || r.sink.until != 0 {
		t.Error("still has a lease")
	}
	if err := r.send(3); err != nil {
		t.Fatal(err)
	}
	r.fence.lead(3)
	if _, until := r.fence.until(); until != 0 || r.sink.until != 0 {
		t.Error("has a lease again")
	}
	r.pass(10 * rigPromise)
	if granted(r.ask(vote(4, "c"))) {
		t.Error("voted")
	}
	if err := r.trans.RequestVote("b", "b", vote(5, "a"), &raft.RequestVoteResponse{}); !errors.Is(err, errPromised) {
		t.Errorf("stood for election: %v", err)
	}
	if a := r.ask(entries(6, "c")); a.Error == nil {
		t.Error("agreed to what a leader asked")
	}
	// Each of the fence's answers by itself: one that was on its way through Raft when the
	// node was fenced out has passed those before.
	r.pass(10 * rigPromise)
	leaves, _ := r.fence.grants(7, "c", false)
	for what, yes := range map[string]bool{
		"is free to help":         r.fence.promiseLeft("c") <= 0,
		"lets a vote leave":       leaves,
		"asks for votes":          r.fence.campaigns(8),
		"lets consent leave":      r.fence.agrees(9),
		"is bound again":          r.fence.renewPromise(9, 1, "c"),
		"is free after a release": func() bool { r.fence.releaseReceived(9, 2); return r.fence.promiseLeft("c") <= 0 }(),
	} {
		if yes {
			t.Errorf("fenced out, and %s", what)
		}
	}
}

// The follower may have entries of a deposed leader after those that the request has matched.
func TestCommitIndexIsLimitedToTheMatchedEntries(t *testing.T) {
	for leader, want := range map[uint64]uint64{3: 3, 5: 5, 9: 5} {
		r := newRig(t, 1).awake()
		reply := r.ask(&raft.AppendEntriesRequest{
			RPCHeader: from("b"), Term: 3, PrevLogEntry: 4, PrevLogTerm: 1, LeaderCommitIndex: leader,
			Entries: []*raft.Log{{Index: 5, Term: 1, Type: raft.LogNoop}},
		})
		if reply.Error != nil {
			t.Fatal(reply.Error)
		}
		if got := r.asked[r.raftAsked()-1].(*raft.AppendEntriesRequest).LeaderCommitIndex; got != want {
			t.Errorf("the leader has committed %d: Raft may commit %d, want %d", leader, got, want)
		}
	}
}
