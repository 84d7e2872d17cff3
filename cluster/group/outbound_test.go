package group

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// reference is a transport of hashicorp/raft, whose receiving half answers by reply.
func reference(t *testing.T, address string, reply func(raft.RPC)) *raft.NetworkTransport {
	t.Helper()
	trans, err := raft.NewTCPTransport(address, nil, poolSize, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for rpc := range trans.Consumer() {
			reply(rpc)
		}
	}()
	return trans
}

// hashicorp/raft's NetworkTransport must decode the requests of outbound, and outbound must decode its replies.
func TestRequestsAreCompatibleWithRaftsTransport(t *testing.T) {
	at := time.Date(2026, 12, 1, 2, 3, 4, 5, time.UTC)
	snapshot := strings.Repeat("state", 100_000)
	peer := reference(t, "127.0.0.1:0", func(rpc raft.RPC) {
		switch req := rpc.Command.(type) {
		case *raft.AppendEntriesRequest:
			ok := req.Term == 7 && string(req.ID) == "a" && len(req.Entries) == 1 && string(req.Entries[0].Data) == "x" && req.Entries[0].AppendedAt.Equal(at)
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, LastLog: 9, Success: ok}, nil)
		case *raft.RequestPreVoteRequest:
			rpc.Respond(&raft.RequestPreVoteResponse{Term: req.Term, Granted: true}, nil)
		case *raft.RequestVoteRequest:
			rpc.Respond(&raft.RequestVoteResponse{}, errors.New("not today"))
		case *raft.InstallSnapshotRequest:
			got, err := io.ReadAll(rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Success: string(got) == snapshot}, err)
		}
	})
	defer peer.Close()
	dialled := 0
	o := newOutbound(func(ctx context.Context, _, address string) (net.Conn, error) {
		dialled++
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}, time.Second)
	defer o.hangUp()
	b := peer.LocalAddr()
	for range 2 { // the second time on the connections that are there
		var appended raft.AppendEntriesResponse
		err := o.AppendEntries("b", b, &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ID: []byte("a")}, Term: 7, Entries: []*raft.Log{{Index: 9, Data: []byte("x"), AppendedAt: at}},
		}, &appended)
		if err != nil || !appended.Success || appended.LastLog != 9 {
			t.Errorf("append: %+v, %v", appended, err)
		}
		var pre raft.RequestPreVoteResponse
		if err := o.RequestPreVote("b", b, &raft.RequestPreVoteRequest{Term: 8}, &pre); err != nil || !pre.Granted || pre.Term != 8 {
			t.Errorf("pre-vote: %+v, %v", pre, err)
		}
		if err := o.RequestVote("b", b, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); err == nil || err.Error() != "not today" {
			t.Errorf("vote: %v", err)
		}
		var installed raft.InstallSnapshotResponse
		err = o.InstallSnapshot("b", b, &raft.InstallSnapshotRequest{Size: int64(len(snapshot))}, &installed, strings.NewReader(snapshot))
		if err != nil || !installed.Success {
			t.Errorf("snapshot: %+v, %v", installed, err)
		}
	}
	if dialled != 2 {
		t.Errorf("%d connections; a snapshot ends its own, and all else uses one", dialled)
	}
	o.hangUp()
	if err := o.RequestPreVote("b", b, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}); err == nil {
		t.Error("it sends after its end")
	}
}

// An address can pass to another node. A pooled connection may carry requests only for the node that it was dialled for.
func TestConnectionIsNotReusedForAnotherNodeAtTheAddress(t *testing.T) {
	var dialled []string
	o := newOutbound(func(_ context.Context, node, address string) (net.Conn, error) {
		dialled = append(dialled, node+"@"+address)
		near, far := net.Pipe()
		go serveOne(far)
		return near, nil
	}, time.Second)
	defer o.hangUp()
	for _, id := range []raft.ServerID{"b", "c", "b", "c"} {
		if err := o.RequestPreVote(id, "here:1", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Join(dialled, " "); got != "b@here:1 c@here:1" {
		t.Errorf("dialled %s", got)
	}
}

// serveOne answers pre-votes on one connection, as the member b.
func serveOne(conn net.Conn) {
	in := &inbound{consumer: make(chan raft.RPC), done: make(chan struct{}), large: make(chan struct{}, 1), log: slog.New(slog.DiscardHandler)}
	go func() {
		for rpc := range in.consumer {
			rpc.Respond(&raft.RequestPreVoteResponse{Granted: true}, nil)
		}
	}()
	in.serve(conn, Sender{})
	close(in.consumer)
}

// TestRequestTimeoutFollowsTheHeartbeatTimeout: also after a change of the timeout.
func TestRequestTimeoutFollowsTheHeartbeatTimeout(t *testing.T) {
	testutil.Synctest(t, requestTimeoutFollows)
}

func requestTimeoutFollows(t *testing.T) {
	var dialled time.Duration
	o := newOutbound(func(ctx context.Context, _, _ string) (net.Conn, error) {
		deadline, _ := ctx.Deadline()
		dialled = time.Until(deadline)
		return nil, net.ErrClosed
	}, time.Second)
	for _, c := range []struct{ heartbeat, want time.Duration }{
		{20 * time.Millisecond, 500 * time.Millisecond},
		{300 * time.Millisecond, 600 * time.Millisecond},
		{10 * time.Second, 20 * time.Second},
	} {
		o.Retime(c.heartbeat)
		if err := o.RequestVote("b", "b:1", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); !errors.Is(err, net.ErrClosed) || dialled != c.want {
			t.Errorf("%v: dials for %v, want %v (%v)", c.heartbeat, dialled, c.want, err)
		}
	}
	// A node that takes requests and is silent.
	near, far := net.Pipe()
	go io.Copy(io.Discard, far)
	o = newOutbound(func(context.Context, string, string) (net.Conn, error) { return near, nil }, 0)
	if err := o.RequestVote("b", "b:1", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); err == nil || len(o.open) != 0 {
		t.Errorf("no answer: %v, %d connections kept", err, len(o.open))
	}
	// One that never stops to answer.
	near, far = net.Pipe()
	go io.Copy(io.Discard, far)
	go io.Copy(far, endless{})
	if err := o.RequestVote("b", "b:1", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); !errors.Is(err, errWireSize) {
		t.Errorf("an endless answer: %v", err)
	}
}

// endless reads as a string of 4 GiB.
type endless struct{}

func (endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 0xdb
	}
	return len(b), nil
}

// A slowConn writes at 1 Mbit/s.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * 8 * time.Microsecond)
	return c.Conn.Write(b)
}

func TestSnapshotArrivesOverASlowLink(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		const size = 1 << 20
		near, far := net.Pipe()
		o := newOutbound(func(context.Context, string, string) (net.Conn, error) { return slowConn{near}, nil }, 300*time.Millisecond)
		ended := make(chan error)
		go func() {
			ended <- o.InstallSnapshot("b", "b:1", &raft.InstallSnapshotRequest{Size: size}, &raft.InstallSnapshotResponse{},
				bytes.NewReader(make([]byte, size)))
		}()
		n, err := io.CopyN(io.Discard, far, size)
		far.Close()
		if why := <-ended; err != nil {
			t.Errorf("the sender gave up after %d bytes: %v", n, why)
		}
	})
}
