package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
)

// HandlePrepare is the voter's side of Prepare. The target of the transfer refuses if it would not
// campaign, or could not win.
func (g *Group) HandlePrepare(r Release) error {
	if r.To == g.self {
		if err := g.checkCanCampaign(r.Term); err != nil {
			return err
		}
		if err := g.reachesMajority(); err != nil {
			return err
		}
	}
	if g.election.reserve == nil {
		return nil
	}
	servers := g.raft.GetConfiguration().Configuration().Servers
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == r.To }) {
		return state.Refuse(state.CodeNotFound, "", "this voter does not know node %s as a member yet", r.To)
	}
	candidate := voteKey(r.To)
	if r.To == g.self { // Raft records its vote for itself under this name
		candidate = g.trans.EncodePeer(raft.ServerID(g.self), g.trans.LocalAddr())
	}
	written := make(chan error, 1)
	if !g.activity.background(func() { written <- g.election.reserve(r.Term+1, candidate) }) {
		return state.Refuse(state.CodeNotReady, "", "this node is stopping")
	}
	select {
	case err := <-written:
		return err
	case <-time.After(g.length() / 3):
		return nil // a slow disk may delay the transfer, but must not prevent it
	}
}

// checkCanCampaign refuses if this node would not campaign when the leader of term releases it.
func (g *Group) checkCanCampaign(term uint64) error {
	why := cmp.Or(g.fence.campaignBlocker(), g.trans.group.fault())
	switch {
	case why != "":
	case !g.follows(term):
		why = fmt.Sprintf("it does not follow the leader of term %d yet", term)
	default:
		return nil
	}
	return state.Refuse(state.CodeNotReady, "try again in a moment", "cannot take over: %s", why)
}

const (
	// reachMax limits reachesMajority, so that a stopping leader has time to try another target.
	reachMax = 300 * time.Millisecond
	// prepareMin is the minimum time allowed for the three round trips of Prepare.
	prepareMin = 150 * time.Millisecond
)

// reachesMajority refuses unless a majority of the voters replies on the connections that vote
// requests would use. After a partition, those connections can stay in TCP backoff for seconds
// after the node replies to its leader again.
func (g *Group) reachesMajority() error {
	others := g.otherVoters()
	if len(others) == 0 {
		return nil
	}
	asked := make(chan error, 1)
	if !g.activity.background(func() {
		_, err := g.call(context.Background(), others, "", min(g.callWait()/2, reachMax), func(_ context.Context, s raft.Server) error {
			return g.trans.warm(s.ID, s.Address)
		})
		asked <- err
	}) {
		return state.Refuse(state.CodeNotReady, "", "this node is stopping")
	}
	if err := <-asked; err != nil {
		return state.Refuse(state.CodeNotReady, "try again in a moment", "cannot take over: it could not ask for votes: %s", err)
	}
	return nil
}

// lastRelease records the last release that this node received.
type lastRelease struct {
	mu      sync.Mutex
	release Release
	at      time.Duration
}

func (l *lastRelease) set(r Release, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release, l.at = r, at
}

func (l *lastRelease) get() (r Release, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.release, l.at
}

// HandleRelease is the voter's side of a leadership transfer. The target campaigns at once: the release
// takes the place of TimeoutNow. If the target cannot campaign, its promise still ends, and it
// returns the reason. The leader then withdraws the release without waiting for an election.
func (g *Group) HandleRelease(r Release) error {
	if r.Unanswered && g.fence.wasAway() {
		return nil // the fault was this voter's, and the leader will withdraw the release
	}
	g.lastRelease.set(r, g.now())
	g.fence.releaseReceived(r.Term, r.Seq)
	// Other voters yield to the target, and the target delays its pre-votes to other candidates.
	if r.To != g.self {
		g.trans.ballot.yield(g.now(), g.trans.window(), true)
		return nil
	}
	g.trans.ballot.advance(g.now(), g.trans.window())
	if g.raft.CurrentTerm() > r.Term {
		return nil // a duplicate release: the election has already started
	}
	if err := g.checkCanCampaign(r.Term); err != nil {
		return err
	}
	if g.fence.promiseLeft(g.self) > 0 {
		return state.Refuse(state.CodeNotReady, "try again in a moment", "cannot take over: %s", errPromised)
	}
	g.activity.background(func() { g.takeOver(r.Term) })
	return nil
}

// HandleRenewal is the voter's side of withdrawing a release: it renews the promise, or returns false.
func (g *Group) HandleRenewal(r Release, from string) bool {
	// In a later term Raft may be writing its vote for the target, which a promise would withhold.
	return g.trans.group.logView().term <= r.Term && g.trans.group.termSaved() && g.fence.renewPromise(r.Term, r.Seq, from)
}
