package group

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// preVote replies to a pre-vote request. A request that arrives shortly before this voter's promise
// ends is delayed until then, because a rejection would cost the candidate another random timeout.
// It is delayed a little longer if this node is the better candidate.
func (t *leaseTransport) preVote(rpc raft.RPC, req *raft.RequestPreVoteRequest) {
	if req.Term == 0 { // see warm
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: responseHeader(req.RPCHeader)}, nil)
		return
	}
	candidate := string(req.ID)
	key := senderOf(rpc, req.ID).Key()
	allowed := t.awaitPromiseEnd(key, 0)
	competes := t.steer != nil && t.fence.self != candidate && t.mayCampaign()
	if allowed && competes {
		behind := t.steer.compare(req.LastLogTerm, req.LastLogIndex) < 0
		allowed = t.awaitPromiseEnd(key, preVoteDelay(t.steer.order(), t.fence.self, candidate, t.steer.groups(), t.promise(), behind))
	}
	if !allowed || t.waitsForDisks(t.group.logView().term) {
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: responseHeader(req.RPCHeader)}, nil)
		return
	}
	if t.steer == nil {
		t.pass(rpc, nil)
		return
	}
	t.steer.dropStaleLeader()
	if voter := t.proxyFor(candidate, req.LastLogTerm, req.LastLogIndex); voter != "" {
		asked := *req
		asked.ID, rpc.Command = []byte(voter), &asked
	}
	t.pass(rpc, func(r raft.RPCResponse) raft.RPCResponse {
		resp, ok := r.Response.(*raft.RequestPreVoteResponse)
		granted := ok && r.Error == nil && resp.Granted
		if !granted || candidate == t.fence.self {
			t.compareLogs(req.LastLogTerm, req.LastLogIndex)
			return r
		}
		// If two nodes granted each other's pre-vote at once, each would vote for itself, and both
		// would wait for the next round.
		if left := t.ballot.yield(t.fence.now(), t.campaignWindow(), t.yieldsTo(candidate)); left > 0 {
			t.sleep(left)
			if t.fence.promiseLeft(key) > 0 || t.waitsForDisks(t.group.logView().term) {
				refused := *resp
				refused.Granted = false
				r.Response = &refused
			}
		}
		return r
	})
}

// mayCampaign reports whether this node could campaign, apart from its promise.
func (t *leaseTransport) mayCampaign() bool {
	return t.fence.campaignBlocker() == "" && t.group.fault() == ""
}

// vote replies to a vote request. While the promise runs, the request does not reach Raft, so
// Raft's term and vote do not change.
func (t *leaseTransport) vote(rpc raft.RPC, req *raft.RequestVoteRequest) {
	key := senderOf(rpc, req.ID).Key()
	if req.LeadershipTransfer {
		t.awaitRelease(key)
	} else if left := t.fence.promiseLeft(key); left > 0 && left <= t.window() {
		// The other voters' promises have ended a moment earlier. After a refusal this voter would not
		// know of the term, and could waste a sync on its own election in it.
		t.sleep(left + time.Millisecond)
	}
	if t.fence.promiseLeft(key) > 0 {
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: responseHeader(req.RPCHeader)}, nil)
		return
	}
	if c := t.campaignIn(req.Term); c != nil && c.writing() {
		// Raft would refuse too, but its main loop would first wait for the disk.
		t.compareLogs(req.LastLogTerm, req.LastLogIndex)
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: responseHeader(req.RPCHeader), Term: req.Term}, nil)
		return
	}
	// The promise has expired or was released, and only the promise decides. Raft would keep
	// rejecting candidates while it knows a leader. The transfer flag
	// makes Raft ignore that leader, and has no other effect.
	asked := *req
	asked.LeadershipTransfer = true
	asked.Addr = voteKey(string(req.ID))
	if voter := t.proxyFor(string(req.ID), req.LastLogTerm, req.LastLogIndex); voter != "" {
		asked.ID = []byte(voter)
	}
	rpc.Command = &asked
	// A transfer is expected to succeed, so this vote also counts as an acknowledged heartbeat. The
	// candidate then owns one round trip sooner. In other elections the cost is too high: a promise
	// to a losing candidate would keep this voter out of the next election.
	follow := req.LeadershipTransfer && string(req.ID) != t.fence.self
	t.askedTerm.Store(req.Term)
	t.pass(rpc, func(r raft.RPCResponse) raft.RPCResponse {
		resp, ok := r.Response.(*raft.RequestVoteResponse)
		granted := ok && r.Error == nil && resp.Granted
		if !granted {
			t.compareLogs(req.LastLogTerm, req.LastLogIndex)
			return r
		}
		reply := *resp
		send, promised := t.fence.grants(req.Term, key, follow && resp.Term == req.Term)
		reply.Granted, reply.Peers = send, nil
		if promised {
			reply.Peers = votePromised
		}
		r.Response = &reply
		return r
	})
}

// proxyFor returns a voter's ID under which Raft must see a candidate's request, or "". Raft refuses
// a candidate that is no voter in its own latest configuration, and uses the ID for nothing else. If the
// candidate's log is newer, that configuration may be obsolete or never committed, and the refusal
// could leave the group without a leader permanently (Raft thesis, 4.1).
func (t *leaseTransport) proxyFor(candidate string, lastTerm, lastIndex uint64) string {
	if t.steer == nil {
		return ""
	}
	voters := t.steer.voterIDs()
	unknown := len(voters) > 0 && !slices.Contains(voters, candidate)
	if unknown && t.steer.compare(lastTerm, lastIndex) < 0 {
		return voters[0]
	}
	return ""
}

// voteKey returns the name under which Raft records a vote for a candidate. Raft would use the
// address, and a node that took over another node's address would then get that vote a second time.
func voteKey(id string) []byte { return []byte("node " + id) }

// awaitRelease waits until this voter may help a candidate that is the target of a transfer. The
// vote request can overtake the old leader's release. The wait lasts up to half a promise, because
// a rejection costs the candidate its election and waiting costs nothing.
func (t *leaseTransport) awaitRelease(candidate string) {
	timer := time.NewTimer(max(t.promise()/2, windowMin))
	defer timer.Stop()
	for {
		released := t.fence.nextRelease()
		if t.fence.promiseLeft(candidate) <= 0 {
			return
		}
		select {
		case <-released:
		case <-timer.C:
			return
		case <-t.done:
			return
		}
	}
}
