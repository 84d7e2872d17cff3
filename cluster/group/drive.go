package group

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Raft's timers never fire. The group changes Raft's role by requests, which reach Raft's main loop
// through the transport like those of a peer. raft_contract_test.go tests each one against a bare Raft.

// never is a timeout that does not expire.
const never = 10 * 365 * 24 * time.Hour

// A mainLoop gives requests to Raft's main loop, one caller at a time. During a caller's turn no peer
// can change Raft's state by a request, so the caller can check that state and then act on it.
type mainLoop struct {
	requests chan raft.RPC             // Raft's consumer
	turn     chan struct{}             // holds a token during a turn
	began    atomic.Pointer[time.Time] // of the present turn, or nil
	done     <-chan struct{}
}

func newMainLoop(done <-chan struct{}) *mainLoop {
	return &mainLoop{requests: make(chan raft.RPC), turn: make(chan struct{}, 1), done: done}
}

// A turn is the right to give requests to Raft.
type turn struct{ loop *mainLoop }

// inTurn runs f, unless the transport closes first.
func (l *mainLoop) inTurn(f func(turn)) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
		l.began.Store(new(time.Now()))
		defer l.began.Store(nil)
		f(turn{l})
	case <-l.done:
	}
}

// turnAge returns how long the present turn has lasted, or 0. Only a disk makes a turn long.
func (l *mainLoop) turnAge() time.Duration {
	if began := l.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// flushWithin is turn.flush with a limit, and reports whether it has finished. Its request changes
// nothing, so it needs no turn.
func (l *mainLoop) flushWithin(limit time.Duration) bool {
	select {
	case l.requests <- raft.RPC{Command: leaderlessAppend(0), RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	case <-time.After(limit):
	case <-l.done:
	}
	return false
}

// ask returns Raft's reply to a request.
func (t turn) ask(rpc raft.RPC) raft.RPCResponse {
	replies := make(chan raft.RPCResponse, 1)
	rpc.RespChan = replies
	select {
	case t.loop.requests <- rpc:
	case <-t.loop.done:
	}
	select {
	case reply := <-replies:
		return reply
	case <-t.loop.done:
		return raft.RPCResponse{Error: raft.ErrTransportShutdown}
	}
}

// noSender is the header of the group's own requests.
var noSender = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}

// leaderlessAppend has no sender, and follows an entry that no log has. Raft adopts its term, and then rejects it.
func leaderlessAppend(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: noSender, Term: term, PrevLogEntry: math.MaxUint64}
}

// followNobody makes a leader or follower a follower without a leader in term, unless it is in a later term.
func (t turn) followNobody(term uint64) { t.ask(raft.RPC{Command: leaderlessAppend(term)}) }

// flush returns when the main loop has finished the work that it had accepted.
func (t turn) flush() { t.followNobody(0) }

// startElection makes a follower a candidate in the next term, without a pre-vote.
func (t turn) startElection() {
	t.ask(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: noSender}})
	t.flush() // Raft replies before it stores the new term
}

// concede makes a candidate a follower in the same term. After TimeoutNow, Raft steps down only for a later
// term, and that term would depose the winner. So the request names a later term only until Raft has stepped
// down. If Raft adopted it all the same, that would cost an election and nothing else.
func (t turn) concede(r *raft.Raft) {
	if r.State() != raft.Candidate {
		return
	}
	term := r.CurrentTerm()
	req := leaderlessAppend(term + 1)
	observer := raft.NewObserver(nil, false, func(o *raft.Observation) bool { // runs in the main loop
		if role, ok := o.Data.(raft.RaftState); ok && role == raft.Leader {
			req.Term = 0 // the deciding vote came first
		} else if ok {
			req.Term = term
		}
		return false
	})
	r.RegisterObserver(observer)
	defer r.DeregisterObserver(observer)
	if r.State() == raft.Candidate {
		t.ask(raft.RPC{Command: req})
	}
}

// restated is the first entry of the append of restate. A log store must ignore a write that begins with it.
var restated = &raft.Log{Index: math.MaxUint64, Type: raft.LogNoop}

// restate tells a follower where its log ends, by an append that is not stored. If committed is not nil,
// that entry becomes Raft's latest and committed configuration.
func (t turn) restate(r *raft.Raft, end identity.Position, committed *raft.Log) error {
	req := &raft.AppendEntriesRequest{RPCHeader: noSender, Term: r.CurrentTerm(), Entries: []*raft.Log{restated}}
	if committed != nil {
		req.Entries = append(req.Entries, committed, committed) // each configuration commits the one before it
	}
	req.Entries = append(req.Entries, &raft.Log{Index: end.Index, Term: end.Term, Type: raft.LogNoop})
	return t.ask(raft.RPC{Command: req}).Error
}
