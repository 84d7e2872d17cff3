package group

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// Planned moves: what is said, and what counts of it.

// A releaseWatcher calls before ahead of each release.
type releaseWatcher struct {
	PeerCaller
	before func()
}

func (w releaseWatcher) CallRelease(ctx context.Context, id, address string, r Release) error {
	w.before()
	return w.PeerCaller.CallRelease(ctx, id, address, r)
}

func TestNoHandOverBeforeRelease(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		g := owner.proc.group
		g.peers = releaseWatcher{g.peers, func() {
			if owner.answers() {
				t.Error("a voter is released while the leader answers")
			}
		}}
		testutil.Must(s.t, g.Transfer(s.t.Context(), others[0].id, "test", false))
		s.within(s.hb, "the target owns", others[0].answers)
	})
}

func TestTimeoutNowIsNeitherSentNorAccepted(t *testing.T) {
	r := newRig(t, 1).awake().leads(2)
	r.fence.release(2, []string{"b", "c"})
	if err := r.trans.TimeoutNow("b", "b", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); !errors.Is(err, errNotReleased) || len(r.net.sent) != 1 {
		t.Errorf("%v, sent %v", err, r.net.sent[1:])
	}
	if a := r.ask(&raft.TimeoutNowRequest{RPCHeader: from("b")}); a.Error == nil || r.raftAsked() > 0 {
		t.Errorf("Raft was asked, and the reply is %+v", a)
	}
}

// Raft would campaign again, and give up what it has just won.
func TestRepeatedReleaseStartsNoElection(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		term, target := owner.proc.raft.CurrentTerm(), others[0].proc.group
		s.move(owner, others[0])
		target.takeOver(term)
		if !target.leads(term + 1) {
			t.Errorf("%v in term %d, after term %d", target.role(), target.raft.CurrentTerm(), term)
		}
	})
}

func TestTransferAmidWritesNeedsOneElection(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		g, term := owner.proc.group, owner.proc.raft.CurrentTerm()
		owner.store.syncTime.Store(int64(time.Millisecond))
		for range 3 {
			go func() {
				for g.Barrier(s.t.Context()) == nil {
				}
			}()
		}
		s.advance(time.Millisecond)
		testutil.Must(s.t, g.Transfer(s.t.Context(), others[0].id, "test", false))
		s.within(s.hb/2, "the target wins", func() bool { return others[0].proc.group.leads(term + 1) })
	})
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
