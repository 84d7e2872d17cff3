package group

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/beat"
)

// A pre-vote, vote or heartbeat whose reply is late is also sent as a repeated call (beat.Sender.Call),
// and the first reply counts. This lies below the leaseTransport on both nodes. To the lease rules it is
// a network that duplicates and delays a request.

// A caller is the part of beat.Sender that repeats calls.
type caller interface {
	Call(ctx context.Context, node string, in beat.GroupTerm, request func() []byte) ([]byte, error)
}

// A hedgedNetwork is a network that sends the messages of an election on two paths.
type hedgedNetwork struct {
	*network
	caller caller
	group  string
	calls  sync.WaitGroup
}

// withHedging adds the second path, if the options have one.
func withHedging(o Options) networkTransport {
	n, isNetwork := o.Inner.(*network)
	if c, ok := o.Beats.(caller); ok && isNetwork {
		return &hedgedNetwork{network: n, caller: c, group: o.Name}
	}
	return o.Inner
}

// Close implements raft.WithClose. It waits for the requests whose other copy was answered first.
func (h *hedgedNetwork) Close() error {
	defer h.calls.Wait()
	return h.network.Close()
}

// begin runs f in the background, unless the transport is closed.
func (h *hedgedNetwork) begin(f func()) bool {
	h.outbound.mu.Lock()
	defer h.outbound.mu.Unlock()
	if !h.outbound.closed {
		h.calls.Go(f)
	}
	return !h.outbound.closed
}

// RequestPreVote implements raft.WithPreVote. A request for term 0 tests the stream; see warm.
func (h *hedgedNetwork) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if args.Term == 0 {
		return h.network.RequestPreVote(id, target, args, resp)
	}
	return hedge(h, id, target, wireRequestPreVote, args.Term, *args, resp)
}

// RequestVote implements raft.Transport.
func (h *hedgedNetwork) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return hedge(h, id, target, wireRequestVote, args.Term, *args, resp)
}

// AppendEntries implements raft.Transport.
func (h *hedgedNetwork) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !isHeartbeat(args) {
		return h.network.AppendEntries(id, target, args, resp)
	}
	return hedge(h, id, target, wireAppendEntries, args.Term, *args, resp)
}

// hedge sends a request on both paths. args is a copy, because one path outlasts the call.
func hedge[Request, Response any](h *hedgedNetwork, id raft.ServerID, target raft.ServerAddress, kind byte, term uint64, args Request, resp *Response) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var streamed Response
	result := make(chan error, 1)
	if !h.begin(func() {
		err := h.call(id, target, kind, &args, &streamed, nil, h.timeout())
		result <- err
		if errors.Is(err, errNoStream) { // under loss, a handshake fails long before datagrams do
			select {
			case <-time.After(time.Duration(h.outbound.heartbeat.Load()) / 3):
			case <-ctx.Done():
			case <-h.dialling.Done():
			}
		}
		cancel()
	}) {
		return raft.ErrTransportShutdown
	}
	reply, err := h.caller.Call(ctx, string(id), beat.GroupTerm{Group: h.group, Term: term}, func() (request []byte) {
		codec.NewEncoderBytes(&request, requestCodec).MustEncode(&args)
		return append([]byte{kind}, request...)
	})
	if err == nil {
		return receiveReply(bytes.NewReader(reply), resp)
	}
	err = <-result
	*resp = streamed
	return err
}

// HandleCall is the voter's side of a repeated call. It returns nil if it cannot reply now.
func (g *Group) HandleCall(from Sender, request []byte) []byte {
	h, ok := g.trans.networkTransport.(*hedgedNetwork)
	if !ok {
		return nil
	}
	select {
	case h.called <- struct{}{}:
		defer func() { <-h.called }()
	default:
		return nil // the disk hangs
	}
	answer := h.answerCall(from, request)
	var reply bytes.Buffer
	if encodeReply(codec.NewEncoder(&reply, plainCodec), answer) != nil {
		return nil
	}
	return reply.Bytes()
}

// answerCall checks and dispatches a request as serve does for a connection.
func (in *inbound) answerCall(from Sender, request []byte) (answer raft.RPCResponse) {
	defer func() {
		if p := recover(); p != nil { // a panic ends this request, not the daemon
			answer = raft.RPCResponse{Error: fmt.Errorf("%w: it caused a panic on this node: %v", errMessage, p)}
		}
	}()
	r := bufio.NewReaderSize(bytes.NewReader(request), streamBuffer)
	kind, _ := r.ReadByte() // an empty request fails in decodeRequest
	command, err := decodeRequest(r, kind, from, nil)
	if err != nil {
		return raft.RPCResponse{Error: err}
	}
	req, appends := command.(*raft.AppendEntriesRequest)
	replicates := kind == wireInstallSnapshot || appends && !isHeartbeat(req)
	if replicates {
		return raft.RPCResponse{Error: fmt.Errorf("%w: a call may be only a pre-vote, a vote or a heartbeat", errMessage)}
	}
	return in.dispatch(raft.RPC{Command: command, Reader: &senderReader{Reader: r, from: from}}, appends)
}
