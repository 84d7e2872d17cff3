package group

import (
	"errors"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// A program that embeds a node can use its Raft directly. This file does for such a program what
// Raft's timers would do. The daemon needs none of it.

// Raft returns the group's Raft, which is the same for the life of the group. Raft leadership alone does not
// permit a node to own addresses. Use Transfer to move the leadership, and Apply or Barrier to write.
func (g *Group) Raft() *raft.Raft {
	g.embedder.active.Store(true)
	return g.raft
}

// An embedder is a program that has called Group.Raft.
type embedder struct {
	active atomic.Bool
	// checking is set while endStalledTransfer runs.
	checking atomic.Bool
}

// shareHeartbeat makes Raft send a heartbeat of its own, if its last one to that node had another result.
// Raft then tells its observers of the change, and completes a VerifyLeader whose heartbeat was lost.
func (g *Group) shareHeartbeat(id raft.ServerID, result error) {
	if !g.embedder.active.Load() {
		return
	}
	if _, failed := g.trans.unverified.Load(id); failed != (result != nil) {
		g.activity.background(func() { g.raft.VerifyLeader() })
	}
}

// verify sends a heartbeat of Raft's own, which only VerifyLeader causes.
func (t *leaseTransport) verify(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := t.append(id, target, args, resp)
	if err != nil {
		t.unverified.Store(id, struct{}{})
	} else {
		t.unverified.Delete(id)
	}
	return err
}

// TimeoutNow implements raft.Transport. It refuses Raft's own transfer, which does not release the lease.
func (t *leaseTransport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	return errNotReleased
}

// endStalledTransfer ends a transfer of Raft's own that does not get as far as TimeoutNow, because its target
// does not catch up. Raft would refuse all entries until the term ends, so this node is elected again.
func (g *Group) endStalledTransfer() {
	term := g.raft.CurrentTerm()
	mayTransfer := g.embedder.active.Load() && g.leads(term)
	if !mayTransfer || g.embedder.checking.Swap(true) {
		return
	}
	g.activity.background(func() {
		defer g.embedder.checking.Store(false)
		if stalled := transfers(g.raft) && g.trans.sleep(g.trans.promise()) && transfers(g.raft); !stalled {
			return
		}
		g.trans.loop.inTurn(func(t turn) {
			if g.leads(term) {
				t.followNobody(term)
				countElection()
				g.startElection(t)
			}
		})
	})
}

// transfers reports whether a transfer of Raft's own is in progress. It asks for a change on a condition that never holds.
func transfers(r *raft.Raft) bool {
	return errors.Is(r.RemoveServer("", math.MaxUint64, pollInterval).Error(), raft.ErrLeadershipTransferInProgress)
}
