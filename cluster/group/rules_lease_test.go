package group

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// How evidence becomes a lease, and how that ends.

func TestLeaseCountsFromSendTimeNotReplyTime(t *testing.T) {
	r := newRig(t, 1).awake()
	r.fence.lead(2)
	r.net.before = func() { r.pass(60 * time.Millisecond) }
	sent := r.now()
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	if _, until := r.fence.until(); until != sent+rigLength {
		t.Errorf("AppendEntries: lease until sent + %v, want + %v", until-sent, rigLength)
	}
	r.pass(time.Second)
	sent = r.now()
	if err := r.trans.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{Term: 2}, &raft.InstallSnapshotResponse{}, nil); err != nil {
		t.Fatal(err)
	}
	if r.sink.until != sent+rigLength {
		t.Errorf("InstallSnapshot: lease until sent + %v, want + %v", r.sink.until-sent, rigLength)
	}
}

func TestGrantedVoteEndsOwnLeaseFirst(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	if r.sink.until == 0 {
		t.Fatal("no lease to end")
	}
	if !granted(r.ask(vote(3, "b"))) {
		t.Fatal("not granted")
	}
	if r.sink.revoked < 2 || r.sink.until != 0 {
		t.Errorf("the vote left, and the lease runs until %v", r.sink.until)
	}
	if term, _ := r.fence.until(); term != 0 {
		t.Errorf("still leads in term %d", term)
	}
}

func TestRevokedTermStaysRevoked(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	r.net.before = func() { r.fence.revoke(2) } // the reply is under way
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	r.fence.lead(2) // noticed late
	if _, until := r.fence.until(); until != 0 || r.sink.until != 0 {
		t.Error("a late reply revived a revoked term")
	}
}

func TestOnlyTheKnownLeadersHeartbeatsTakeTheFastPath(t *testing.T) {
	r := newRig(t, 1).awake()
	fast := 0
	r.trans.SetHeartbeatHandler(func(rpc raft.RPC) {
		fast++
		rpc.Respond(&raft.AppendEntriesResponse{Term: rpc.Command.(*raft.AppendEntriesRequest).Term, Success: true}, nil)
	})
	beat := func(term uint64, leader string) raft.RPCResponse {
		answers := make(chan raft.RPCResponse, 1)
		r.net.heartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: from(leader), Term: term}, RespChan: answers})
		return <-answers
	}
	for _, step := range []struct {
		name   string
		do     func()
		term   uint64
		leader string
		fast   bool
	}{
		{"leader that Raft has not accepted", func() {}, 2, "b", false},
		{"accepted leader", func() {}, 2, "b", true},
		{"another leader", func() {}, 3, "c", false},
		{"the one before", func() {}, 2, "b", false},
		{"candidate", func() { r.following = false }, 3, "c", false},
	} {
		step.do()
		before, asked := fast, r.raftAsked()
		beat(step.term, step.leader)
		if got := fast > before; got != step.fast {
			t.Errorf("%s: fast %v, want %v", step.name, got, step.fast)
		}
		if passed := r.raftAsked() > asked; passed == step.fast {
			t.Errorf("%s: main loop asked: %v", step.name, passed)
		}
	}
	r.following = true
	beat(4, "b")
	r.pass(rigPromise - 1)
	beat(4, "b")
	r.pass(rigPromise - 1)
	if r.fence.promiseLeft("c") <= 0 {
		t.Error("a heartbeat on the fast path did not bind")
	}
}

func TestPipelineIsRefused(t *testing.T) {
	r := newRig(t, 1)
	if _, err := r.trans.AppendEntriesPipeline("b", "b"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("got %v", err)
	}
}

func TestSnapshotFromTheLeaderRenewsThePromise(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(snapshotOf(2, "b"))
	if granted(r.ask(vote(3, "c"))) {
		t.Error("voted right after a snapshot from the leader")
	}
}

func TestAcknowledgementIsWithheldAfterVotingInALaterTerm(t *testing.T) {
	r := newRig(t, 1).awake()
	inner := r.raft
	r.raft = func(command any) any {
		r.fence.grants(3, "c", false) // Raft grants a vote in a later term meanwhile
		return inner(command)
	}
	for _, command := range []any{entries(2, "b"), snapshotOf(2, "b")} {
		if a := r.ask(command); !errors.Is(a.Error, errLaterTerm) {
			t.Errorf("%T: answered %+v, %v", command, a.Response, a.Error)
		}
	}
	r.raft = func(any) any { return &raft.AppendEntriesResponse{Term: 3} }
	if a := r.ask(entries(2, "b")); a.Error != nil {
		t.Errorf("a refusal was withheld, which tells the leader of the later term: %v", a.Error)
	}
	// The same on the fast path.
	r.raft = inner
	r.ask(entries(4, "b"))
	r.trans.SetHeartbeatHandler(func(rpc raft.RPC) {
		r.fence.heard(5, "c")
		rpc.Respond(&raft.AppendEntriesResponse{Term: 4, Success: true}, nil)
	})
	answers := make(chan raft.RPCResponse, 1)
	r.net.heartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: from("b"), Term: 4}, RespChan: answers})
	if a := <-answers; !errors.Is(a.Error, errLaterTerm) {
		t.Errorf("heartbeat: answered %+v, %v", a.Response, a.Error)
	}
}

// It would not know the term after a restart, and an older release could free it.
func TestNoAcknowledgementBeforeTheTermIsOnDisk(t *testing.T) {
	r := newRig(t, 1).awake()
	saved := false
	r.group.saved = func() bool { return saved }
	for _, command := range []any{entries(2, "b"), snapshotOf(2, "b")} {
		if a := r.ask(command); !errors.Is(a.Error, errTerm) {
			t.Errorf("%T: answered %+v, %v", command, a.Response, a.Error)
		}
	}
	saved = true
	if a := r.ask(entries(2, "b")); a.Error != nil {
		t.Errorf("written down: %v", a.Error)
	}
}

func TestLoneVoterKeepsItsPromise(t *testing.T) {
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b")) // which then takes itself out of the configuration
	r.peers = []string{"a"}
	r.fence.lead(3)
	if _, until := r.fence.until(); until != 0 {
		t.Error("owns while bound to another node")
	}
	r.pass(rigPromise)
	r.fence.renew()
	if r.sink.until != r.now()+rigLength {
		t.Errorf("lease until %v after the promise", r.sink.until)
	}
}
