package group

import (
	"bytes"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// RequestVote implements raft.Transport.
func (t *leaseTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	req := *args
	req.LeadershipTransfer = args.Term == t.transferTerm.Load() // Raft takes every election for a transfer
	request := func() error { return t.requestVote(id, target, &req, resp) }
	if c := t.campaignIn(args.Term); c != nil {
		return t.awaitVote(c, id, resp, request)
	}
	return request()
}

// requestVote sends one vote request.
func (t *leaseTransport) requestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if isThirdVoter(id) {
		return t.thirdVote(id, args, resp)
	}
	if !t.fence.campaigns(args.Term) {
		return errPromised
	}
	var sent time.Duration
	err := retryClosed(func() error {
		*resp = raft.RequestVoteResponse{} // discard the previous attempt's reply
		sent = t.fence.now()
		return t.networkTransport.RequestVote(id, target, args, resp)
	})
	if err == nil {
		err = validateReply(id, resp.RPCHeader, resp.Term, args.Term)
	}
	granted := err == nil && resp.Granted && resp.Term == args.Term
	if granted {
		t.acked.Load().record(Sender{ID: string(id)}, identity.Position{Term: args.Term})
	}
	if granted && bytes.Equal(resp.Peers, votePromised) {
		t.fence.acknowledged(args.Term, string(id), sent)
	}
	return err
}

// votePromised marks a vote with which the voter has promised to follow the candidate as it would
// follow a leader. The mark must be explicit: a voter may be unable to promise, and other versions
// of raftvip do not know the rule. It travels in the field Peers, which Raft uses only for protocol
// version 0.
var votePromised = []byte("raftvip: bound")

// RequestPreVote implements raft.WithPreVote.
func (t *leaseTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	if err := t.awaitCampaignTurn(); err != nil {
		return err
	}
	err := retryClosed(func() error {
		if isThirdVoter(id) {
			return t.thirdPreVote(id, args, resp)
		}
		return t.networkTransport.RequestPreVote(id, target, args, resp)
	})
	if err == nil {
		err = validateReply(id, resp.RPCHeader, resp.Term, args.Term)
	}
	if err != nil {
		return err
	}
	deciding := resp.Granted && t.steer != nil && t.ballot.completes(args, t.steer.voters())
	if deciding {
		return t.advance()
	}
	return nil
}

// retryClosed retries a call once for each pooled connection that the peer may have closed while it
// was idle. The transport notices that only when it uses the connection. Raft would take the error
// for a refusal, which costs an election. The call must be idempotent.
func retryClosed(call func() error) error {
	var err error
	for range poolSize + 1 {
		err = call()
		if !wasClosed(err) {
			return err
		}
	}
	return err
}

func wasClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed)
}

// warm makes sure that a connection to a voter is open, so that an election or a transfer does not
// start with a handshake. It requests a pre-vote for term 0. No election has that term, and the
// peer's transport replies without involving Raft.
func (t *leaseTransport) warm(id raft.ServerID, target raft.ServerAddress) error {
	if isThirdVoter(id) {
		return errNoThirdVote // it has no connection
	}
	req := &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.fence.self), Addr: t.EncodePeer(raft.ServerID(t.fence.self), t.LocalAddr()),
	}}
	return retryClosed(func() error {
		return t.networkTransport.RequestPreVote(id, target, req, &raft.RequestPreVoteResponse{})
	})
}
