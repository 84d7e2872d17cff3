package group

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	gometrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"
)

// This file starts the elections. It collects the pre-votes, which change no state. Raft then holds
// the election itself.

// A round is this node's attempt to be elected.
type round struct {
	// preVote is the request for which pre-votes are being collected, or nil. It changes only in a turn.
	preVote atomic.Pointer[raft.RequestPreVoteRequest]
	// end is when a candidate begins its next round.
	end atomic.Int64
}

// jitter returns one to two times d.
func jitter(d time.Duration) time.Duration { return d + rand.N(d) }

// extendRound gives a candidate another one to two timeouts.
func (g *Group) extendRound() { g.round.end.Store(int64(g.now() + jitter(g.trans.promise()))) }

// countElection reports to the sink of Raft's own metrics, which lack the elections that end at the pre-vote.
func countElection() { gometrics.IncrCounter([]string{"raftvip", "election"}, 1) }

// role is Raft's state, except that a follower that collects pre-votes is a candidate.
func (g *Group) role() raft.RaftState {
	collecting := g.round.preVote.Load() != nil // read first: it is cleared after Raft has become a candidate
	role := g.raft.State()
	if role == raft.Follower && collecting {
		return raft.Candidate
	}
	return role
}

// setPreVote begins the collection of pre-votes, or ends it if req is nil.
func (g *Group) setPreVote(_ turn, req *raft.RequestPreVoteRequest) {
	if was := g.round.preVote.Swap(req); (was == nil) != (req == nil) {
		Signal(g.wake.observed)
	}
}

// header returns the header that Raft gives to this node's requests.
func (g *Group) header() raft.RPCHeader {
	address := g.trans.EncodePeer(raft.ServerID(g.self), g.trans.LocalAddr())
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.self), Addr: address}
}

// detectLeaderFailure begins a round exactly one heartbeat timeout after the leader's last message,
// and whenever a round has ended without a leader.
func (g *Group) detectLeaderFailure(ctx context.Context) {
	timer := g.fence.timers.leader // reset by each message from the leader
	timer.Reset(0)
	defer timer.Stop()
	for expired := false; ; {
		select {
		case <-g.wake.role:
		case <-ctx.Done():
			return
		}
		heartbeat := g.trans.promise()
		if !expired && g.role() == raft.Follower {
			g.trans.sleep(wakeGrace(g.fence.lastHeard()-heartbeat, heartbeat, g.rush.Running()))
		}
		expired = g.fence.lastHeard() >= heartbeat
		next := g.untilNextRound()
		if next <= 0 {
			g.trans.loop.inTurn(func(t turn) {
				if g.untilNextRound() <= 0 { // the turn may have waited for the sync of a vote
					g.beginRound(t)
				}
			})
			next = g.untilNextRound()
		}
		if next <= 0 { // this node is no voter
			next = heartbeat / 2
		}
		timer.Reset(next)
	}
}

// untilNextRound returns when a round is due. For a leader it returns when to look again.
func (g *Group) untilNextRound() time.Duration {
	switch g.role() {
	case raft.Follower:
		// Raft's last contact includes a vote that this node granted, and the end of its own leadership.
		return g.trans.promise() - min(g.fence.lastHeard(), time.Since(g.raft.LastContact().Add(-contactLag)))
	case raft.Candidate:
		return time.Duration(g.round.end.Load()) - g.now()
	}
	return alignPoll(pollInterval)
}

// beginRound gives up the last leader and the last round, and asks the voters for pre-votes.
func (g *Group) beginRound(t turn) {
	t.concede(g.raft)
	if g.raft.State() != raft.Follower || !g.repairs.repair(t) {
		return
	}
	g.forgetLeader(t)
	if !slices.Contains(g.Voters(), g.self) {
		return
	}
	countElection()
	others := g.otherVotes()
	if len(others) == 0 {
		g.startElection(t)
		return
	}
	req := &raft.RequestPreVoteRequest{RPCHeader: g.header(), Term: g.raft.CurrentTerm() + 1}
	req.LastLogTerm, req.LastLogIndex = g.end()
	g.extendRound()
	if g.fence.continues() {
		g.round.end.Store(int64(g.now() + jitter(carriedRound)))
	}
	g.setPreVote(t, req)
	g.collectPreVotes(req, others)
}

// collectPreVotes starts the election when a majority has granted req. It does not wait.
func (g *Group) collectPreVotes(req *raft.RequestPreVoteRequest, others []raft.Server) {
	var delay time.Duration
	if g.election.order == nil && !g.isNew() && !g.fence.continues() { // electFirst orders the candidates of a new group
		delay = rand.N(g.trans.promise()) // nothing else prevents a split vote
	}
	endWith := func(last func(turn)) {
		g.trans.loop.inTurn(func(t turn) {
			if g.round.preVote.Load() == req {
				last(t)
				g.setPreVote(t, nil)
			}
		})
	}
	var missing atomic.Int64
	missing.Store(int64(len(others)+1) / 2) // for a majority, together with this node
	for _, s := range others {
		g.activity.background(func() {
			var resp raft.RequestPreVoteResponse
			if !g.trans.sleep(delay) {
				return
			}
			switch err := g.trans.RequestPreVote(s.ID, s.Address, req, &resp); {
			case err != nil:
				g.log.Debug("no pre-vote", "voter", s.ID, "term", req.Term, "error", err)
			case resp.Term > req.Term:
				endWith(func(t turn) { t.followNobody(resp.Term) })
			case resp.Granted && missing.Add(-1) == 0:
				endWith(g.startElection)
			}
		})
	}
}

// startElection makes Raft, which must be a follower, campaign in the next term.
func (g *Group) startElection(t turn) {
	if g.repairs.repair(t) {
		g.extendRound()
		t.startElection()
	}
}

// takeOver starts the election of a transfer from the leader of term. It needs no pre-vote.
func (g *Group) takeOver(term uint64) {
	g.trans.loop.inTurn(func(t turn) {
		if g.follows(term) { // otherwise a repeated release would undo the election
			countElection()
			g.trans.transferTerm.Store(term + 1)
			g.startElection(t)
		}
	})
}

// follows reports whether this node is a follower in term.
func (g *Group) follows(term uint64) bool {
	return g.role() == raft.Follower && g.raft.CurrentTerm() == term
}

// deliver returns Raft's reply to a peer's request. A leader or a later term ends this node's round.
func (g *Group) deliver(t turn, rpc raft.RPC) raft.RPCResponse {
	if !g.repairs.repair(t) {
		return raft.RPCResponse{Error: errNotRepaired}
	}
	term := g.raft.CurrentTerm()
	if led, ok := termOfLeader(rpc); ok && led >= term {
		g.setPreVote(t, nil)
		if led == term {
			t.concede(g.raft)
		}
	}
	reply := t.ask(rpc)
	if g.raft.CurrentTerm() != term {
		g.setPreVote(t, nil)
	}
	return reply
}

// termOfLeader returns the term of a request that only a leader sends.
func termOfLeader(rpc raft.RPC) (term uint64, ok bool) {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		return req.Term, true
	case *raft.InstallSnapshotRequest:
		return req.Term, true
	}
	return 0, false
}

// knowsLeader reports whether Raft takes another node for the leader. It then refuses pre-votes.
func (g *Group) knowsLeader() bool {
	_, id := g.raft.LeaderWithID()
	return id != "" && string(id) != g.self
}

func (g *Group) forgetLeader(t turn) {
	if g.knowsLeader() {
		t.followNobody(g.raft.CurrentTerm())
	}
}

// dropStaleLeader makes Raft forget a leader that has been silent for a timeout, or is about to be.
// A candidate's timer may fire a moment before that of this voter.
func (g *Group) dropStaleLeader() {
	heartbeat := g.trans.promise()
	left := func() time.Duration { return heartbeat - max(g.fence.lastHeard(), time.Since(g.raft.LastContact())) }
	if !g.knowsLeader() || left() > max(heartbeat/4, windowMin) {
		return
	}
	g.trans.sleep(left())
	g.trans.loop.inTurn(func(t turn) {
		if left() <= contactLag {
			g.forgetLeader(t)
		}
	})
}
