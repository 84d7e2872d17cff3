package group

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// Limits for inbound Raft connections. The wire format is that of raft.NetworkTransport, which lets
// any peer use unlimited memory, put any name in a header, and block Raft's main loop.
const (
	// arriveTimeout limits the time from the first byte of a message to its last.
	arriveTimeout = 10 * time.Second
	// progressTimeout limits each pause while a snapshot arrives.
	progressTimeout = 5 * time.Second
	// snapshotTimeout limits the arrival of a whole snapshot.
	snapshotTimeout = 2 * time.Minute
	// maxSnapshot limits the size of a snapshot in bytes.
	maxSnapshot = state.MaxState
	// maxLarge limits how many messages larger than maxSmall are in memory at once.
	maxLarge = 4
	// maxStreams limits the Raft connections of one member. A sender keeps poolSize of them idle,
	// and uses several at once for heartbeats, entries and votes.
	maxStreams = 32
)

// The kinds of messages on a Raft connection (hashicorp/raft net_transport.go).
const (
	wireAppendEntries byte = iota
	wireRequestVote
	wireInstallSnapshot
	wireTimeoutNow
	wireRequestPreVote
)

// An inbound receives the requests that a peer's outbound sends. It checks the size of each message
// before decoding it, and requires the sender to match the connection's certificate. A bad message
// ends only its own connection.
type inbound struct {
	layer net.Listener
	log   *slog.Logger
	// snapshot validates the content of a snapshot before Raft sees it.
	snapshot func([]byte) error

	consumer chan raft.RPC
	large    chan struct{}
	called   chan struct{} // holds a token for each running Group.HandleCall
	done     chan struct{}
	refusals port.Refusals

	mu        sync.Mutex
	closed    bool
	heartbeat func(raft.RPC)
	streams   map[net.Conn]string // the value is the member's ID
	wg        sync.WaitGroup
}

// receiveOn serves the connections that layer accepts.
func receiveOn(layer net.Listener, log *slog.Logger, snapshot func([]byte) error) *inbound {
	in := &inbound{
		layer: layer, log: log, snapshot: snapshot,
		consumer: make(chan raft.RPC), large: make(chan struct{}, maxLarge), done: make(chan struct{}),
		streams: make(map[net.Conn]string), called: make(chan struct{}, maxStreams),
	}
	in.wg.Add(1)
	go func() {
		defer in.wg.Done()
		for {
			conn, err := layer.Accept()
			if err != nil {
				return // Accept fails only when the listener is closed
			}
			in.begin(conn)
		}
	}()
	return in
}

// begin serves a connection, unless its member already has too many.
func (in *inbound) begin(conn net.Conn) {
	from := Sender{}
	if t, ok := conn.(*port.Conn); ok {
		from.ID = t.Peer
		if run, ok := identity.ParseIncarnation(t.Run); ok {
			from.Boot = run.Boot
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	admitted := from.ID != "" && in.count(from.ID) < maxStreams
	if in.closed || !admitted {
		conn.Close()
		return
	}
	in.streams[conn] = from.ID
	in.wg.Add(1)
	go func() {
		defer in.wg.Done()
		err := in.serve(conn, from)
		conn.Close()
		in.mu.Lock()
		delete(in.streams, conn)
		in.mu.Unlock()
		if errors.Is(err, errMessage) && in.refusals.News(from.ID+err.Error(), time.Now()) {
			in.log.Warn("closed a connection", "member", from.ID, "reason", err)
		}
	}()
}

// errMessage marks a message that only a faulty or hostile member would send.
var errMessage = errors.New("invalid message")

// serve replies to the requests of one connection until it ends. A panic ends the connection, not
// the daemon.
func (in *inbound) serve(conn net.Conn, from Sender) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: it caused a panic on this node: %v", errMessage, p)
			in.log.Error("panic while handling a request from a member", "member", from.ID, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	r, w := bufio.NewReaderSize(conn, streamBuffer), bufio.NewWriterSize(conn, streamBuffer)
	enc := codec.NewEncoder(w, plainCodec)
	for {
		kind, err := r.ReadByte()
		if err != nil {
			return err
		}
		rpc, heartbeat, free, err := in.read(conn, r, kind, from)
		if err != nil {
			return err
		}
		answer := in.dispatch(rpc, heartbeat)
		free()
		conn.SetWriteDeadline(time.Now().Add(arriveTimeout))
		if err := encodeReply(enc, answer); err != nil {
			return err
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

// read reads one request from a connection. free releases the request's slot for large messages.
func (in *inbound) read(conn net.Conn, r *bufio.Reader, kind byte, from Sender) (rpc raft.RPC, heartbeat bool, free func(), err error) {
	conn.SetReadDeadline(time.Now().Add(arriveTimeout))
	held := false
	free = func() {
		if held {
			<-in.large
		}
	}
	defer func() {
		if err != nil {
			free()
		}
	}()
	grow := func() error {
		if held {
			return nil
		}
		select {
		case in.large <- struct{}{}:
			held = true
			return nil
		case <-time.After(arriveTimeout):
			return fmt.Errorf("%w: too many large messages at once", errMessage)
		case <-in.done:
			return raft.ErrTransportShutdown
		}
	}
	if rpc.Command, err = decodeRequest(r, kind, from, grow); err != nil {
		return rpc, false, free, err
	}
	content := &senderReader{Reader: bytes.NewReader(nil), from: from}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		heartbeat = isHeartbeat(req)
	case *raft.InstallSnapshotRequest:
		if req.Size < 0 || req.Size > maxSnapshot {
			return rpc, false, free, fmt.Errorf("%w: a snapshot of %d bytes; the limit is %d", errMessage, req.Size, maxSnapshot)
		}
		// Read the whole snapshot first. Raft would wait for it in its main loop.
		if err := grow(); err != nil {
			return rpc, false, free, err
		}
		data, err := readSnapshot(conn, r, req.Size)
		if err != nil {
			return rpc, false, free, err
		}
		if err := in.snapshot(data); err != nil {
			return rpc, false, free, fmt.Errorf("%w: %w", errMessage, err)
		}
		content.Reader = bytes.NewReader(data)
	}
	conn.SetReadDeadline(time.Time{})
	rpc.Reader = content
	return rpc, heartbeat, free, nil
}

// decodeRequest reads a request of a kind, and checks that its header names the sender. grow is that
// of readValue.
func decodeRequest(r io.Reader, kind byte, from Sender, grow func() error) (command raft.WithRPCHeader, err error) {
	limit := maxSmall
	switch kind {
	case wireAppendEntries:
		limit = maxAppend
		command = &raft.AppendEntriesRequest{}
	case wireRequestVote:
		command = &raft.RequestVoteRequest{}
	case wireRequestPreVote:
		command = &raft.RequestPreVoteRequest{}
	case wireInstallSnapshot:
		command = &raft.InstallSnapshotRequest{}
	case wireTimeoutNow:
		// Transfers do not use this message; see Group.HandleRelease.
		return nil, fmt.Errorf("%w: TimeoutNow is not accepted from the network", errMessage)
	default:
		return nil, fmt.Errorf("%w: unknown kind %d", errMessage, kind)
	}
	body, err := readValue(r, limit, grow)
	if errors.Is(err, errWireSize) || errors.Is(err, errWireShape) {
		return nil, fmt.Errorf("%w: %w", errMessage, err)
	} else if err != nil {
		return nil, err
	}
	if err := codec.NewDecoderBytes(body, plainCodec).Decode(command); err != nil {
		return nil, fmt.Errorf("%w: %w", errMessage, err)
	}
	header := command.GetRPCHeader()
	if string(header.ID) != from.ID {
		return nil, fmt.Errorf("%w: the header names node %q, which is not the sender", errMessage, clip(string(header.ID)))
	}
	return command, nil
}

// encodeReply writes a reply, which always consists of an error text and a response.
func encodeReply(enc *codec.Encoder, answer raft.RPCResponse) error {
	text := ""
	if answer.Error != nil {
		text = answer.Error.Error()
	}
	if err := enc.Encode(text); err != nil {
		return err
	}
	return enc.Encode(answer.Response)
}

// checkSnapshot validates a snapshot. It accepts one that only a newer version understands, so that
// this node reports the problem and halts.
func checkSnapshot(b []byte) error {
	_, err := state.Read(bytes.NewReader(b))
	if _, newer := errors.AsType[*state.NewerError](err); newer {
		return nil
	}
	return err
}

// clip truncates text from a peer to a length that suits a log line.
func clip(s string) string { return display.Truncate(s, 64) }

// isHeartbeat reports whether raft.NetworkTransport would treat a request as a heartbeat.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	fromLeader := req.Term != 0 && len(req.Addr) > 0
	namesEntry := req.PrevLogEntry != 0 || req.PrevLogTerm != 0 || req.LeaderCommitIndex != 0
	return fromLeader && !namesEntry && len(req.Entries) == 0
}

// readSnapshot reads size bytes. It fails if the sender pauses or takes too long.
func readSnapshot(conn net.Conn, r io.Reader, size int64) ([]byte, error) {
	end := time.Now().Add(snapshotTimeout)
	var buf bytes.Buffer
	for int64(buf.Len()) < size {
		deadline := time.Now().Add(progressTimeout)
		if deadline.After(end) {
			deadline = end
		}
		conn.SetReadDeadline(deadline)
		if _, err := io.CopyN(&buf, r, min(size-int64(buf.Len()), 64<<10)); err != nil {
			return nil, fmt.Errorf("receive snapshot: %w", err)
		}
	}
	return buf.Bytes(), nil
}

// dispatch passes a request to the heartbeat handler or the consumer, and waits for the reply.
func (in *inbound) dispatch(rpc raft.RPC, heartbeat bool) raft.RPCResponse {
	answers := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	in.mu.Lock()
	fast := in.heartbeat
	in.mu.Unlock()
	shut := raft.RPCResponse{Error: raft.ErrTransportShutdown}
	if heartbeat && fast != nil {
		fast(rpc)
	} else {
		select {
		case in.consumer <- rpc:
		case <-in.done:
			return shut
		}
	}
	select {
	case a := <-answers:
		return a
	case <-in.done:
		return shut
	}
}

// Consumer implements raft.Transport.
func (in *inbound) Consumer() <-chan raft.RPC { return in.consumer }

// SetHeartbeatHandler implements raft.Transport.
func (in *inbound) SetHeartbeatHandler(handle func(raft.RPC)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.heartbeat = handle
}

// streamsFrom returns the number of connections from a node.
func (in *inbound) streamsFrom(id string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.count(id)
}

func (in *inbound) count(id string) int {
	n := 0
	for _, from := range in.streams {
		if from == id {
			n++
		}
	}
	return n
}

// Close closes the listener and all connections, and waits for their handlers.
func (in *inbound) Close() error {
	in.mu.Lock()
	if !in.closed {
		in.closed = true
		close(in.done)
	}
	for conn := range in.streams {
		conn.Close()
	}
	in.mu.Unlock()
	err := in.layer.Close()
	in.wg.Wait()
	return err
}
