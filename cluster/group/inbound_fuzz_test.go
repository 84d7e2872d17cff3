package group

import (
	"bufio"
	"bytes"
	"math"
	"net"
	"testing"

	"github.com/hashicorp/raft"
)

// FuzzRequest: no frame of a member makes the reader panic or keep a place for a large message,
// and Raft can follow what is let through.
func FuzzRequest(f *testing.F) {
	servers := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "b", Address: "192.0.2.1:7355"}}})
	f.Add(wireAppendEntries, packed(f, &raft.AppendEntriesRequest{RPCHeader: from("b"), Term: 7,
		Entries: []*raft.Log{{Index: 1, Term: 7, Type: raft.LogConfiguration, Data: servers}}}))
	f.Add(wireRequestVote, packed(f, &raft.RequestVoteRequest{RPCHeader: from("b"), Term: 8}))
	f.Add(wireInstallSnapshot, append(packed(f,
		&raft.InstallSnapshotRequest{RPCHeader: from("b"), Term: 7, Configuration: servers, Size: 14}), `{"nodes":null}`...))
	f.Add(wireTimeoutNow, []byte{})
	f.Add(byte(200), []byte{})
	conn, _ := net.Pipe() // only takes deadlines
	f.Fuzz(func(t *testing.T, kind byte, body []byte) {
		in := &inbound{snapshot: checkSnapshot, large: make(chan struct{}, 1)}
		rpc, _, free, err := in.read(conn, bufio.NewReader(bytes.NewReader(body)), kind, Sender{ID: "b"})
		if err == nil {
			free()
			err = validate(rpc.Command, logView{term: 7, termAt: func(uint64) uint64 { return 0 }})
		}
		if len(in.large) > 0 {
			t.Error("the place for a large message is kept")
		}
		if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && err == nil {
			for _, entry := range req.Entries {
				if entry.Type == raft.LogConfiguration {
					raft.DecodeConfiguration(entry.Data) // it panics, as it would in Raft
				}
			}
		}
	})
}

// FuzzAnswer: an answer that Raft gets to see is of the node that was asked, in a term within reach.
func FuzzAnswer(f *testing.F) {
	const own = 7
	for _, resp := range []raft.AppendEntriesResponse{{RPCHeader: from("b"), Term: own, Success: true}, {RPCHeader: from("c"), Term: own},
		{Term: math.MaxUint64}} {
		f.Add(append(packed(f, ""), packed(f, &resp)...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var appended raft.AppendEntriesResponse
		for _, resp := range []any{new(raft.RequestVoteResponse), new(raft.RequestPreVoteResponse), new(raft.InstallSnapshotResponse), &appended} {
			if receiveReply(bytes.NewReader(b), resp) != nil || resp != &appended || validateReply("b", appended.RPCHeader, appended.Term, own) != nil {
				continue
			}
			if id := string(appended.ID); id != "" && id != "b" || appended.Term > math.MaxUint64/2 {
				t.Errorf("accepted: %+v", appended)
			}
		}
	})
}

// A repeated call passes the same checks as a request on a connection, and cannot carry entries.
func TestCallsCarryOnlyTheSendersVotesAndHeartbeats(t *testing.T) {
	heartbeat := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte("b"), Addr: []byte("192.0.2.1:7355")}, Term: 7}
	entries, forged := heartbeat, heartbeat
	entries.Entries, forged.ID = []*raft.Log{{Index: 1, Term: 7}}, []byte("c")
	call := func(kind byte, request any) []byte { return append([]byte{kind}, packed(t, request)...) }
	in := &inbound{heartbeat: func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{}, nil) }}
	if err := in.answerCall(Sender{ID: "b"}, call(wireAppendEntries, &heartbeat)).Error; err != nil {
		t.Error(err)
	}
	for name, request := range map[string][]byte{
		"entries":      call(wireAppendEntries, &entries),
		"another name": call(wireAppendEntries, &forged),
		"snapshot":     call(wireInstallSnapshot, &raft.InstallSnapshotRequest{RPCHeader: from("b")}),
		"TimeoutNow":   call(wireTimeoutNow, &raft.TimeoutNowRequest{RPCHeader: from("b")}),
		"truncated":    call(wireAppendEntries, &heartbeat)[:20],
		"empty":        nil,
	} {
		if in.answerCall(Sender{ID: "b"}, request).Error == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
