package group

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

const (
	// poolSize is the number of idle connections kept to each node.
	poolSize = 4
	// streamBuffer holds a vote or a short append. The elections of many groups open hundreds of streams.
	streamBuffer = 1 << 10
	// slowestLink is the rate, in bytes a second, at which a snapshot must still arrive in time.
	slowestLink = 16 << 10
)

// answerTimeout returns how long to wait for a reply. After that the connection is closed and
// dialled again, which is faster than waiting for TCP's backoff.
func answerTimeout(heartbeat time.Duration) time.Duration {
	return max(2*heartbeat, 500*time.Millisecond)
}

// An outbound sends a group's requests to a peer's inbound. The wire format is that of
// raft.NetworkTransport. That type allocates 256 KiB for each connection, which with many groups
// would be most of a node's memory.
type outbound struct {
	dial dialFunc
	// dialling ends when the outbound is closed.
	dialling context.Context
	endDials context.CancelFunc
	// heartbeat is the current heartbeat timeout.
	heartbeat atomic.Int64

	mu     sync.Mutex
	closed bool
	open   map[*stream]bool // the value is true while the stream is idle
}

// A stream is a connection that carries one request at a time. It is reused only for the same node
// and address, so that another node at that address is never asked by mistake.
type stream struct {
	net.Conn
	r       *bufio.Reader
	w       *bufio.Writer
	node    raft.ServerID
	address raft.ServerAddress
}

type dialFunc func(ctx context.Context, nodeID, address string) (net.Conn, error)

func newOutbound(dial dialFunc, heartbeat time.Duration) *outbound {
	o := &outbound{dial: dial, open: make(map[*stream]bool)}
	o.dialling, o.endDials = context.WithCancel(context.Background())
	o.Retime(heartbeat)
	return o
}

// Retime sets the heartbeat timeout, from which the reply timeout is derived.
func (o *outbound) Retime(heartbeat time.Duration) { o.heartbeat.Store(int64(heartbeat)) }

func (o *outbound) timeout() time.Duration { return answerTimeout(time.Duration(o.heartbeat.Load())) }

// get returns an idle stream to a node, or dials a new one.
func (o *outbound) get(node raft.ServerID, address raft.ServerAddress) (*stream, error) {
	o.mu.Lock()
	for s, idle := range o.open {
		if idle && s.ended() {
			delete(o.open, s)
			s.Close()
			continue
		}
		if idle && s.leadsTo(node, address) {
			o.open[s] = false
			o.mu.Unlock()
			return s, nil
		}
	}
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(o.dialling, o.timeout())
	defer cancel()
	conn, err := o.dial(ctx, string(node), string(address))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoStream, err)
	}
	s := &stream{conn, bufio.NewReaderSize(conn, streamBuffer), bufio.NewWriterSize(conn, streamBuffer), node, address}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		conn.Close()
		return nil, raft.ErrTransportShutdown
	}
	o.open[s] = false
	return s, nil
}

func (s *stream) leadsTo(node raft.ServerID, address raft.ServerAddress) bool {
	return s.node == node && s.address == address
}

func (s *stream) ended() bool {
	e, ok := s.Conn.(interface{ Ended() bool })
	return ok && e.Ended()
}

// put returns a stream to the pool. It closes the stream if it is unusable or the pool is full.
func (o *outbound) put(s *stream, good bool) {
	o.mu.Lock()
	idle := 0
	for other, is := range o.open {
		if is && other.leadsTo(s.node, s.address) {
			idle++
		}
	}
	keep := good && idle < poolSize && !o.closed
	if keep {
		o.open[s] = true
	} else {
		delete(o.open, s)
	}
	o.mu.Unlock()
	if !keep {
		s.Close() // outside the lock, because closing may write to the peer
	}
}

var errNoStream = errors.New("cannot connect")

// errAnswered is an error that the peer sent in place of a response.
type errAnswered string

// Error implements error.
func (e errAnswered) Error() string { return string(e) }

// call sends one request, then the content of follows if that is not nil, and waits for the reply.
func (o *outbound) call(id raft.ServerID, target raft.ServerAddress, kind byte, args, resp any, follows io.Reader, within time.Duration) error {
	s, err := o.get(id, target)
	if err != nil {
		return err
	}
	s.SetDeadline(time.Now().Add(within)) // if the stream is closed, the next write fails
	if err = s.send(kind, args, follows); err == nil {
		err = receiveReply(s.r, resp)
	}
	_, answered := errors.AsType[errAnswered](err)
	o.put(s, (err == nil || answered) && follows == nil)
	return err
}

func (s *stream) send(kind byte, args any, follows io.Reader) error {
	if err := s.w.WriteByte(kind); err != nil {
		return err
	}
	if err := codec.NewEncoder(s.w, requestCodec).Encode(args); err != nil {
		return err
	}
	if follows != nil {
		if _, err := io.Copy(s.w, follows); err != nil {
			return err
		}
	}
	return s.w.Flush()
}

// receiveReply reads what encodeReply has written.
func receiveReply(r io.Reader, resp any) error {
	var text string
	for _, value := range []any{&text, resp} {
		b, err := readValue(r, maxSmall, nil)
		if err != nil {
			return fmt.Errorf("read reply: %w", err)
		}
		if err := codec.NewDecoderBytes(b, plainCodec).Decode(value); err != nil {
			return fmt.Errorf("read reply: %w", err)
		}
	}
	if text != "" {
		return errAnswered(text)
	}
	return nil
}

// AppendEntries implements raft.Transport.
func (o *outbound) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return o.call(id, target, wireAppendEntries, args, resp, nil, o.timeout())
}

// RequestVote implements raft.Transport.
func (o *outbound) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return o.call(id, target, wireRequestVote, args, resp, nil, o.timeout())
}

// RequestPreVote implements raft.WithPreVote.
func (o *outbound) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return o.call(id, target, wireRequestPreVote, args, resp, nil, o.timeout())
}

// InstallSnapshot implements raft.Transport. The timeout grows with the size of the snapshot.
func (o *outbound) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return o.call(id, target, wireInstallSnapshot, args, resp, data, o.timeout()+min(time.Duration(args.Size)*time.Second/slowestLink, snapshotTimeout))
}

// TimeoutNow implements raft.Transport. The message is never sent; see Group.HandleRelease.
func (o *outbound) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	return errNotReleased
}

// AppendEntriesPipeline implements raft.Transport.
func (o *outbound) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// DecodePeer implements raft.Transport.
func (o *outbound) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// hangUp ends all calls, and fails later ones.
func (o *outbound) hangUp() {
	o.endDials()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	for s := range o.open {
		s.Close()
	}
}
