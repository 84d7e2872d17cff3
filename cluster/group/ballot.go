package group

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A ballot prevents split votes. Two candidates that grant each other's pre-vote both vote for
// themselves. Neither wins, and both wait one to two timeouts. Therefore a node that has granted a
// pre-vote to a better node delays its own election, and a node that has started its election
// delays its pre-votes to others.
type ballot struct {
	mu sync.Mutex
	// advancedUntil ends the delay of pre-votes, and yieldedUntil the delay of the own election.
	advancedUntil, yieldedUntil time.Duration
	// granted counts the pre-votes for the request round.
	round   *raft.RequestPreVoteRequest
	granted int
}

// advance is called before the deciding pre-vote is counted. It returns how long to wait
// for a better candidate. If it returns 0, this node starts its election.
func (b *ballot) advance(now, window time.Duration) (left time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.yieldedUntil > now {
		return b.yieldedUntil - now
	}
	b.advancedUntil = now + window
	return 0
}

// voted is called when this node has written its vote for another node. It delays pre-votes until
// that node has had time to win.
func (b *ballot) voted(now, window time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advancedUntil = max(b.advancedUntil, now+window)
}

// yield is called before this node sends a granted pre-vote. It returns how long to delay the reply
// because this node has started its own election.
func (b *ballot) yield(now, window time.Duration, better bool) (left time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.advancedUntil > now {
		return b.advancedUntil - now
	}
	if better {
		b.yieldedUntil = now + window
	}
	return 0
}

// completes counts a granted pre-vote, and reports whether its round now has a majority of the
// voters. All voters of a round get the same request.
func (b *ballot) completes(round *raft.RequestPreVoteRequest, voters int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.round != round {
		b.round, b.granted = round, 1 // its own
	}
	b.granted++
	return b.granted > voters/2
}

// window returns the time allowed for an election.
func (t *leaseTransport) window() time.Duration {
	return min(max(t.promise()/4, windowMin), windowMax)
}

// campaignWindow returns how long other nodes stay out of a candidate's election.
func (t *leaseTransport) campaignWindow() time.Duration {
	return t.window() + contentionDelay(t.steer.groups(), t.promise())
}

// yieldsTo reports whether candidate ranks above this node. Unranked nodes are ordered by ID, so
// that two nodes never yield to each other.
func (t *leaseTransport) yieldsTo(candidate string) bool {
	order := t.steer.order()
	mine, theirs := slices.Index(order, t.fence.self), slices.Index(order, candidate)
	switch {
	case mine < 0 && theirs < 0:
		return candidate < t.fence.self
	case mine < 0 || theirs < 0:
		return mine < 0
	}
	return theirs < mine
}

// advance waits until this node may proceed from a granted pre-vote to the election. It returns an
// error if another node has won meanwhile.
func (t *leaseTransport) advance() error {
	for {
		left := t.ballot.advance(t.fence.now(), t.campaignWindow())
		if left == 0 {
			return nil
		}
		if !t.sleep(left) || t.fence.promiseLeft(t.fence.self) > 0 {
			return errPromised
		}
	}
}
