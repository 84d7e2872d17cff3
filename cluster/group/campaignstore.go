package group

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The keys under which Raft stores its term, and the candidate that it has voted for.
const keyTerm, keyCandidate = "CurrentTerm", "LastVoteCand"

// A campaignStore is Raft's stable store. It starts a campaign when Raft starts an election, and
// writes this node's vote for itself in the background. Raft would wait for that write before it
// asks some of the voters, and the round would end meanwhile. Every later access waits
// for the write, so the store sees Raft's calls in their order.
type campaignStore struct {
	raft.StableStore
	view *liveView
	// starting is the campaign whose own vote Raft stores next.
	starting atomic.Pointer[campaign]
}

// awaitOwnVote waits for the write in the background, if there is one.
func (s *campaignStore) awaitOwnVote() {
	if c := s.view.g.trans.campaign.Load(); c != nil && c != s.starting.Load() {
		<-c.written
	}
}

// SetUint64 implements raft.StableStore. A candidate stores a term only to start its election, and
// does so before it requests any vote.
func (s *campaignStore) SetUint64(key []byte, value uint64) error {
	sameTerm := string(key) == keyTerm && value != 0 && value == s.view.logView().term
	if sameTerm {
		return nil // Raft stores its term again when it steps down, which must not need the disk
	}
	s.awaitOwnVote()
	if err := s.StableStore.SetUint64(key, value); err != nil {
		if c := s.starting.Swap(nil); c != nil { // Raft will not store the vote
			c.writeErr = err
			close(c.written)
		}
		return err
	}
	if string(key) != keyTerm || !s.view.campaigns(value-1) {
		return nil
	}
	g := s.view.g
	// A sole voter wins by its own vote, so Raft itself must wait for that write.
	if others := g.otherVotes(); len(others) > 0 && slices.Contains(g.Voters(), g.self) {
		c := &campaign{
			term: value, began: g.now(), others: others, written: make(chan struct{}),
			votes: make(map[raft.ServerID]bool), aliveAt: make(map[raft.ServerID]time.Duration), probing: make(map[raft.ServerID]bool),
		}
		s.starting.Store(c)
		g.trans.campaign.Store(c)
		Signal(g.wake.campaign)
	}
	return nil
}

// Set implements raft.StableStore.
func (s *campaignStore) Set(key, value []byte) error {
	s.awaitOwnVote()
	t, c := s.view.g.trans, s.starting.Swap(nil)
	if c == nil {
		err := s.StableStore.Set(key, value)
		// Pre-votes have queued up behind this vote, and would depose its winner.
		t.ballot.voted(t.fence.now(), t.window())
		return err
	}
	write := func() {
		c.writeErr = s.StableStore.Set(key, value)
		close(c.written)
	}
	ownVote := string(key) == keyCandidate && !bytes.HasPrefix(value, voteKey(""))
	if !ownVote || !t.begin() {
		write() // a vote for another node must never leave before it is on disk
		return c.writeErr
	}
	go func() {
		defer t.wg.Done()
		write()
	}()
	return nil
}

// Get implements raft.StableStore.
func (s *campaignStore) Get(key []byte) ([]byte, error) {
	s.awaitOwnVote()
	return s.StableStore.Get(key)
}

// GetUint64 implements raft.StableStore.
func (s *campaignStore) GetUint64(key []byte) (uint64, error) {
	s.awaitOwnVote()
	return s.StableStore.GetUint64(key)
}
