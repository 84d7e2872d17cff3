package group

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// Planned moves: what is said, and what counts of it.

func TestNoHandOverBeforeRelease(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	timeoutNow := func() error {
		r.trans.transfer.Store(&pendingTransfer{to: "b", release: func() (func(), error) { return func() {}, nil }})
		return r.trans.TimeoutNow("b", "b", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
	}
	if err := timeoutNow(); !errors.Is(err, errNotReleased) {
		t.Errorf("with a lease: %v", err)
	}
	seq := r.fence.release(2, []string{"b", "c"})
	if r.sink.revoked != 2 || r.sink.until != 0 {
		t.Error("released, and still answering")
	}
	if err := timeoutNow(); err != nil {
		t.Errorf("released: %v", err)
	}
	r.fence.promiseRenewed(2, seq, "c", r.now())
	if err := timeoutNow(); !errors.Is(err, errNotReleased) {
		t.Errorf("after the release was taken back: %v", err)
	}
}

// Raft may ask late, when the hand-over was given up and the voters are bound again.
func TestNoReleaseAfterTheHandOverIsOver(t *testing.T) {
	freed, stopped := 0, 0
	h := &pendingTransfer{to: "b", release: func() (func(), error) { freed++; return func() { stopped++ }, nil }}
	r := newRig(t, 1).awake().leads(2)
	timeoutNow := func(id raft.ServerID) error {
		return r.trans.TimeoutNow(id, "b", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
	}
	r.trans.transfer.Store(h)
	if err := timeoutNow("b"); !errors.Is(err, errNotReleased) || freed != 0 {
		t.Errorf("with a lease: %v, freed %d times", err, freed)
	}
	r.fence.release(2, []string{"b", "c"})
	if err := timeoutNow("b"); err != nil || freed != 1 || len(r.net.sent) != 1 {
		t.Errorf("released: %v, freed %d times, sent %v", err, freed, r.net.sent[1:])
	}
	if err := timeoutNow("c"); !errors.Is(err, errNotReleased) {
		t.Errorf("to a node that nothing is handed to: %v", err)
	}
	h.end()()
	if err := timeoutNow("b"); !errors.Is(err, errNotReleased) || freed != 1 || stopped != 1 {
		t.Errorf("over: %v, freed %d times, calls ended %d times", err, freed, stopped)
	}
	r.trans.transfer.Store(nil)
	if err := timeoutNow("b"); !errors.Is(err, errNotReleased) || len(r.net.sent) != 1 {
		t.Errorf("nothing under way: %v, sent %v", err, r.net.sent[1:])
	}
}

// Raft would stand again, and give up what it has just won.
func TestLateTimeoutNowStartsNoElection(t *testing.T) {
	r := newRig(t, 1).awake()
	for _, following := range []bool{true, false} {
		r.mu.Lock()
		r.following = following
		r.mu.Unlock()
		before := r.raftAsked()
		if a := r.ask(&raft.TimeoutNowRequest{}); a.Error != nil {
			t.Error(a.Error)
		}
		if asked := r.raftAsked() > before; asked != following {
			t.Errorf("following %v: Raft was asked: %v", following, asked)
		}
	}
}

func TestLeaseReturnsAfterAFailedHandOverOnlyWithNewPromises(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	r.sink.revoked = 0
	seq := r.fence.release(2, []string{"b", "c"})
	r.sink.revoked = 0 // what follows is about the fence, not about this sink
	if err := r.send(2); err != nil {
		t.Fatal(err)
	}
	if _, until := r.fence.until(); until != 0 {
		t.Error("an acknowledgement of a voter that is free gave a lease")
	}
	r.fence.promiseRenewed(2, seq, "c", r.now())
	if _, until := r.fence.until(); until != r.now()+rigLength {
		t.Errorf("bound again: lease until %v", until)
	}
	r.pass(rigLength / 2)
	if err := r.send(2); err != nil { // b, which is still free
		t.Fatal(err)
	}
	if _, until := r.fence.until(); until != r.now()+rigLength/2 {
		t.Errorf("the acknowledgement of a free voter moved the lease to now + %v", until-r.now())
	}
}

func TestOldReleaseDoesNotEndARestartedVotersPromise(t *testing.T) {
	// It had promised the leader of term 7, and has forgotten it.
	r := newRig(t, 7)
	r.fence.releaseReceived(6, 1)
	if granted(r.ask(vote(8, "c"))) {
		t.Error("freed by a release that is older than the term it knows")
	}
	r.fence.releaseReceived(7, 1)
	if !granted(r.ask(vote(8, "c"))) {
		t.Error("not freed by the release of the term it knows")
	}
}

// In a planned move the voter promises to follow the candidate, says so in its vote,
// and keeps it.
func TestVoteInAHandOverCarriesAPromise(t *testing.T) {
	handover := vote(3, "c")
	handover.LeadershipTransfer = true
	said := func(a raft.RPCResponse) bool {
		resp, ok := a.Response.(*raft.RequestVoteResponse)
		return ok && bytes.Equal(resp.Peers, votePromised)
	}
	r := newRig(t, 1).awake()
	r.ask(entries(2, "b"))
	r.fence.releaseReceived(2, 1)
	if a := r.ask(handover); !granted(a) || !said(a) {
		t.Fatalf("answered %+v, want a vote that binds", a.Response)
	}
	if granted(r.ask(vote(4, "b"))) || r.fence.promiseLeft("b") != rigPromise {
		t.Error("c may count on this voter, and it helps b")
	}
	if a := r.ask(handover); said(a) {
		t.Error("the promise was given twice, by one vote that was asked for twice")
	}
	// Another election: nobody counts on the vote.
	r = newRig(t, 1).awake()
	if a := r.ask(vote(3, "c")); !granted(a) || said(a) || r.fence.promiseLeft("b") > 0 {
		t.Errorf("answered %+v, bound for %v: want a plain vote", a.Response, r.fence.promiseLeft("b"))
	}
	// The leader of a later term is heard while Raft writes the vote.
	r = newRig(t, 1).awake()
	inner := r.raft
	r.raft = func(command any) any {
		if _, ok := command.(*raft.RequestVoteRequest); ok {
			r.fence.heard(4, "b")
		}
		return inner(command)
	}
	if a := r.ask(handover); granted(a) || said(a) {
		t.Error("promised to follow c, having heard b lead")
	}
	// Raft says no.
	r = newRig(t, 1).awake()
	r.raft = func(any) any { return &raft.RequestVoteResponse{Term: 3} }
	if a := r.ask(handover); granted(a) || said(a) || r.fence.promiseLeft("b") > 0 {
		t.Error("bound by a vote that was not given")
	}
}

func TestVoteGivesALeaseOnlyIfItCarriesAPromise(t *testing.T) {
	for _, c := range []struct {
		name string
		resp raft.RequestVoteResponse
		want bool
	}{
		{"binds", raft.RequestVoteResponse{Term: 3, Granted: true, Peers: votePromised}, true},
		{"plain", raft.RequestVoteResponse{Term: 3, Granted: true}, false},
		{"of another version", raft.RequestVoteResponse{Term: 3, Granted: true, Peers: []byte("peers")}, false},
		{"refused", raft.RequestVoteResponse{Term: 3, Peers: votePromised}, false},
		{"of another term", raft.RequestVoteResponse{Term: 4, Granted: true, Peers: votePromised}, false},
	} {
		r := newRig(t, 1).awake()
		r.net.voted = &c.resp
		r.net.before = func() { r.pass(20 * time.Millisecond) }
		sent := r.now()
		if err := r.trans.RequestVote("b", "b", vote(3, "a"), &raft.RequestVoteResponse{}); err != nil {
			t.Fatal(err)
		}
		r.fence.lead(3)
		_, until := r.fence.until()
		if want := sent + rigLength; c.want && until != want || !c.want && until != 0 {
			t.Errorf("%s: lease until sent + %v, want + %v if it counts (%v), else none", c.name, until-sent, rigLength, c.want)
		}
	}
}

// A vote may be asked for before the old leader's release arrives.
func TestVoteAwaitsTheRelease(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) { // it waits for a moment only, however busy the machine is
		r := newRig(t, 1).awake()
		r.ask(entries(2, "b"))
		time.AfterFunc(2*time.Millisecond, func() { r.fence.releaseReceived(2, 1) })
		handover := vote(3, "c")
		handover.LeadershipTransfer = true
		if !granted(r.ask(handover)) {
			t.Error("refused a moment before the release came")
		}
	})
}
