package group

import (
	"testing"

	"github.com/hashicorp/raft"
)

// Two nodes may have the same address, one after the other, within one term: a vote is for
// an identity, and Raft compares what it has written down of the candidate.
func TestVoteIsForANodeIDNotAnAddress(t *testing.T) {
	r := newRig(t, 1).awake()
	written := func(id string) string {
		v := vote(3, id)
		v.Addr = []byte("10.0.0.1:7355")
		r.ask(v)
		r.mu.Lock()
		defer r.mu.Unlock()
		return string(r.asked[len(r.asked)-1].(*raft.RequestVoteRequest).Addr)
	}
	if b, c := written("b"), written("c"); b == c || b != written("b") {
		t.Errorf("Raft takes b for %q and c for %q", b, c)
	}
}
