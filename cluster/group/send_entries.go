package group

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// AppendEntriesPipeline implements raft.Transport. It refuses pipelining, so that requests are
// timestamped in one place. The log is too small to need it.
func (t *leaseTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries implements raft.Transport.
func (t *leaseTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isThirdVoter(id) {
		return t.thirdAppend(id, target, args, resp)
	}
	if isHeartbeat(args) {
		return t.verify(id, target, args, resp)
	}
	return t.append(id, target, args, resp)
}

// maxRepeats limits the retries of an append before Raft gets the error. Each retry occupies one
// stream on a node whose disk hangs.
const maxRepeats = maxStreams / 2

// append sends one request directly, outside a beat.
func (t *leaseTransport) append(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	index := args.PrevLogEntry + uint64(len(args.Entries))
	sent := t.fence.now()
	stored := t.storedBy(string(id))
	err := t.networkTransport.AppendEntries(id, target, args, resp)
	for repeats := 0; err != nil && repeats < maxRepeats; repeats++ {
		if index == 0 || !t.awaitAnswer(id, target) {
			break
		}
		sent = t.fence.now()
		err = t.networkTransport.AppendEntries(id, target, args, resp)
		if _, refused := errors.AsType[errAnswered](err); refused {
			break // Raft may have a different request to send by now
		}
	}
	if err != nil {
		return err
	}
	err = t.answer(string(id), args.Term, index, sent, stored, resp)
	if err == nil && len(args.Entries) > 0 {
		t.group.replicated(string(id))
	}
	return err
}

// storedBy returns the highest committed index that a node has acknowledged.
func (t *leaseTransport) storedBy(id string) uint64 {
	t.answersMu.Lock()
	defer t.answersMu.Unlock()
	return t.stored[id]
}

// answer processes the reply to a request of term that was sent at sent. index is the request's
// last entry, or 0. stored is the result of storedBy from before the request was sent.
func (t *leaseTransport) answer(id string, term, index uint64, sent time.Duration, stored uint64, resp *raft.AppendEntriesResponse) error {
	if err := validateReply(raft.ServerID(id), resp.RPCHeader, resp.Term, term); err != nil {
		return err
	}
	if resp.LastLog < stored && resp.LastLog > 0 {
		// The node acknowledged them before this request was sent, so it has lost committed
		// entries.
		if h := t.acked.Load(); h != nil {
			h.holders.Lost(id)
		}
		return fmt.Errorf("%w: node %s has lost entries %d to %d", errMessage, id, resp.LastLog+1, stored)
	}
	agreed := resp.Success && resp.Term == term
	if fromStandIn(resp) {
		t.fence.contested(sent)
		defer Signal(t.standIn)
	} else if agreed {
		t.fence.acknowledged(term, id, sent)
	}
	t.answersMu.Lock()
	defer t.answersMu.Unlock()
	t.reached[id] = t.fence.now()
	// Raft does not see the replies to heartbeats. If one from a later term counted as contact, a deposed
	// leader would go on leading, and refuse all pre-votes.
	if resp.Term <= term {
		t.answered[id] = t.reached[id]
	}
	if agreed && index > 0 {
		t.matched[id] = matched{term, index}
		if committed := min(index, t.group.logView().commit); committed > t.stored[id] {
			t.stored[id] = committed
			t.acked.Load().record(Sender{ID: id}, identity.Position{Index: committed})
		}
	}
	return nil
}

// awaitAnswer waits until an unreachable node replies to heartbeats again, so that the failed
// request can be retried. It returns false if Raft no longer replicates to the node, or if the
// transport closes.
//
// Raft's own backoff doubles up to 10.24 s. A node that was down for a minute would lack the newest
// log, and so could not own, for that long after its return. If nothing more is written, Raft also
// retries only after its commit timeout.
func (t *leaseTransport) awaitAnswer(id raft.ServerID, target raft.ServerAddress) bool {
	failed := t.fence.now()
	for t.sleep(max(t.promise()/5, time.Millisecond)) {
		if !t.group.replicatesTo(id, target) {
			return false
		}
		t.answersMu.Lock()
		at := t.reached[string(id)]
		t.answersMu.Unlock()
		if at > failed {
			return true
		}
	}
	return false
}

// answeredSince reports whether a node has replied to an append after since.
func (t *leaseTransport) answeredSince(id string, since time.Duration) bool {
	t.answersMu.Lock()
	defer t.answersMu.Unlock()
	at, ok := t.answered[id]
	return ok && at > since
}

// matches returns the index up to which a node's log matches that of the leader of term.
func (t *leaseTransport) matches(term uint64, id string) uint64 {
	t.answersMu.Lock()
	defer t.answersMu.Unlock()
	if m := t.matched[id]; m.term == term {
		return m.index
	}
	return 0
}

// InstallSnapshot implements raft.Transport.
func (t *leaseTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if isThirdVoter(id) {
		return t.thirdSnapshot(id, target, args, resp)
	}
	sent := t.fence.now()
	err := t.networkTransport.InstallSnapshot(id, target, args, resp, data)
	if err == nil {
		err = validateReply(id, resp.RPCHeader, resp.Term, args.Term)
	}
	installed := err == nil && resp.Success && resp.Term == args.Term
	if !installed {
		return err
	}
	if t.fence.pairView().Voter == "" { // this reply has no room for the mark of a stand-in
		t.fence.acknowledged(args.Term, string(id), sent)
	}
	t.answersMu.Lock()
	t.matched[string(id)] = matched{args.Term, args.LastLogIndex}
	t.answersMu.Unlock()
	t.group.replicated(string(id))
	return nil
}
