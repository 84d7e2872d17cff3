package group

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// refusing is a Raft transport at an address whose owner refuses every vote.
func refusing(t *testing.T, address string) *raft.NetworkTransport {
	return reference(t, address, func(rpc raft.RPC) { rpc.Respond(&raft.RequestVoteResponse{}, nil) })
}

// A peer that was restarted has closed the connections that a node keeps to it, and
// the node finds out when it asks for a vote.
func TestVoteIsAskedForOnANewConnection(t *testing.T) {
	peer := refusing(t, "127.0.0.1:0")
	address := peer.LocalAddr()
	inner, err := raft.NewTCPTransport("127.0.0.1:0", nil, poolSize, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	trans := newLeaseTransport(inner, newFence("n1", func() time.Duration { return time.Hour }, 0, 0, 1, &recordingSink{}), &rigGroup{},
		func() time.Duration { return time.Second })
	defer trans.Close()
	ask := func() error {
		return trans.RequestVote("n2", address, &raft.RequestVoteRequest{Term: 2}, &raft.RequestVoteResponse{})
	}
	if err := ask(); err != nil {
		t.Fatal(err)
	}
	if err := peer.Close(); err != nil {
		t.Fatal(err)
	}
	peer = refusing(t, string(address))
	defer peer.Close()
	if err := ask(); err != nil {
		t.Errorf("a peer that is back was not asked: %v", err)
	}
}

// No append follows a snapshot that ends at the last entry before Raft's commit timeout, and
// promotions and hand-overs would wait for those seconds.
func TestSnapshotCountsAsCatchingUp(t *testing.T) {
	r := newRig(t, 1).awake()
	r.fence.lead(2)
	var had uint64 // when the group was told
	r.group.appended = func(id string) { had = r.trans.matches(2, id) }
	if err := r.trans.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{Term: 2, LastLogIndex: 9}, &raft.InstallSnapshotResponse{}, nil); err != nil {
		t.Fatal(err)
	}
	if had != 9 {
		t.Errorf("after a snapshot up to 9 the node has the log up to %d", had)
	}
}
