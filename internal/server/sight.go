package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// Who owns is known for certain on the leader alone. So another node asks it each time
// that an operator asks, and says that it does not know where nobody can tell.

const (
	// askOwnerWithin bounds one question to the leader.
	askOwnerWithin = 400 * time.Millisecond
	// settleWithin bounds how long an answer waits for a change that is under way to
	// end, and settleAfter is how long ago the last change of the leader must be for
	// none to be.
	settleWithin = 700 * time.Millisecond
	settleAfter  = time.Second
	settleLook   = 20 * time.Millisecond
)

// A sight is what a node can say of the ownership.
type sight struct {
	// owner is a node name. Without one nobody owns if known, and else somebody may.
	owner string
	known bool
	// moving: the leader has just ceased to own, and may be handing over.
	moving bool
	// why says why the owner owns, why nobody does, or why it is not known.
	why string
	// reachable voters (0: not known) and troubles are the whole cluster's, and only in the
	// sight of the default group.
	reachable int
	troubles  []api.Trouble
}

// sightInputs is what a node that does not lead knows by itself.
type sightInputs struct {
	outdated string // why the node is out of the cluster for good, or ""
	phase    string // what a node waits for that is no member yet
	founded  bool
	leader   string        // name, "" for none
	heard    time.Duration // since the leader was heard
	lease    time.Duration
	owned    bool   // the leader is known to have owned in its term
	asked    error  // why the leader gave no answer
	quorum   string // what is known of a cluster without a leader, or ""
	noneCan  bool   // nobody can have a majority
	searched time.Duration
}

// seenFromHere is what can be said without the leader's word.
func seenFromHere(in sightInputs) sight {
	switch {
	case in.outdated != "":
		return sight{why: in.outdated}
	case in.phase != "":
		return sight{why: "this node is not in the cluster yet: " + in.phase}
	case !in.founded:
		return sight{known: true, why: "the cluster has not been founded yet"}
	case in.leader == "" && in.quorum == "":
		return sight{why: fmt.Sprintf("no leader for %s; an election may be in progress", display.Duration(owner.RoundTime(in.searched)))}
	case in.leader == "" && in.noneCan:
		return sight{known: true, why: in.quorum + "; no node serves the addresses"}
	case in.leader == "":
		return sight{why: in.quorum + "; this node owns nothing, and cannot tell whether another node does"}
	case in.owned && in.heard < in.lease:
		return sight{owner: in.leader, known: true}
	case in.asked != nil:
		return sight{why: fmt.Sprintf("%s is the leader, but has not confirmed that it owns the addresses: %s", in.leader, oneLine(in.asked))}
	}
	return sight{why: in.leader + " is the leader, but has not reported that it owns the addresses"}
}

// A changeWatch tells how long ago the leader or its term has changed.
type changeWatch struct {
	mu     sync.Mutex
	leader string
	term   uint64
	at     time.Duration
}

// quiet tells whether it is longer ago than settleAfter.
func (c *changeWatch) quiet(now time.Duration, s group.Standing) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.LeaderID != c.leader || s.Term != c.term || c.at == 0 {
		c.leader, c.term, c.at = s.LeaderID, s.Term, now
	}
	return now-c.at > settleAfter
}

// changeWatches are those of the groups, by ID.
type changeWatches struct {
	mu  sync.Mutex
	all map[string]*changeWatch
}

// of returns the watch of a group, and forgets those of groups that have ended.
func (c *changeWatches) of(group string, s *state.State) *changeWatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = make(map[string]*changeWatch)
	}
	if c.all[group] == nil {
		maps.DeleteFunc(c.all, func(id string, _ *changeWatch) bool { _, ok := s.Groups[id]; return !ok && id != state.DefaultGroup })
		c.all[group] = &changeWatch{}
	}
	return c.all[group]
}

// sight looks who owns in a group. While something has just changed it waits a moment for that to
// end: a planned move has no instant at which an operator would want to hear "nobody".
func (srv *Server) sight(ctx context.Context, t Seat) sight {
	end := boottime.Now() + settleWithin
	// A leader that is slow to own is busy, and each look is one more question to it.
	for pause := settleLook; ; pause += pause / 2 {
		changed := t.Group.Changed()
		standing := t.Group.Standing()
		quiet := srv.changes.of(t.ID, srv.Node.State()).quiet(boottime.Now(), standing)
		seen := srv.seeNow(t, standing, func(leader string, answer *api.Ownership) error { return srv.askOwner(ctx, t, leader, answer) })
		switch {
		case seen.owner != "", boottime.Now() >= end:
			return seen
		case quiet && !seen.moving && (seen.known || standing.LeaderID == ""):
			return seen
		}
		select {
		case <-changed:
		case <-time.After(min(pause, end-boottime.Now())):
		case <-ctx.Done():
			return seen
		}
	}
}

// errNotAsked stands for the answer of a leader that was not asked.
var errNotAsked = errors.New("this view does not query other nodes")

// notAsked is in the place of a question to the leader.
func notAsked(string, *api.Ownership) error { return errNotAsked }

// seeNow is one look; ask has the leader say who owns.
func (srv *Server) seeNow(t Seat, standing group.Standing, ask func(leader string, answer *api.Ownership) error) sight {
	self, s := srv.Node.Self(), t.State()
	if standing.Leading {
		if own, err := srv.ownershipIn(t); err == nil {
			return sightOf(own)
		}
	}
	in := sightInputs{
		phase: srv.Node.Phase(), founded: s.Founded(), heard: standing.Heard, lease: lease.Length(s.Heartbeat.Counted()),
		searched: srv.Quorum.leaderless(boottime.Now()),
	}
	in.quorum, in.noneCan = srv.Quorum.state()
	if f := srv.Node.Barred(); f != nil && f.Kind == identity.FindingSucceeded {
		in.outdated = f.Text
	}
	if standing.LeaderID == "" || standing.LeaderID == self.NodeID {
		return srv.withOwnTroubles(t, seenFromHere(in))
	}
	in.leader = owner.NameOf(s, standing.LeaderID)
	hints := srv.Hints.Seen()
	in.owned = owner.OwnedIn(s, t.Name, standing.LeaderID, standing.Term, health.Owns(health.In(t.ID, hints)))
	var answer api.Ownership
	if in.asked = ask(standing.LeaderID, &answer); in.asked == nil {
		return srv.withOwnTroubles(t, sightOf(answer))
	}
	seen := seenFromHere(in)
	if seen.owner != "" {
		seen.why = whyOwner(s, seen.owner)
	}
	if t.ID == state.DefaultGroup {
		seen.troubles = reportedTroubles(s, hints)
	}
	return srv.withOwnTroubles(t, seen)
}

// sightOf is the leader's word as a sight.
func sightOf(own api.Ownership) sight {
	return sight{owner: own.Owner, known: true, moving: own.Moving, why: own.Why, reachable: own.Reachable, troubles: own.Troubles}
}

// withOwnTroubles completes the sight of the default group by what this node knows of itself.
func (srv *Server) withOwnTroubles(t Seat, seen sight) sight {
	if t.ID == state.DefaultGroup {
		seen.troubles = mergeTroubles(seen.troubles, srv.Hints.Troubles(), srv.Node.Self().Name)
	}
	return seen
}

// askedAtOnce is how many questions one leader is asked at a time. Each has a connection,
// so that a status of many groups would else cost both nodes as many handshakes.
const askedAtOnce = 4

// questions bound what is asked of each leader, so that a frozen one delays no other.
type questions struct {
	mu     sync.Mutex
	places map[string]*semaphore.Weighted // by node ID
}

// of returns the places of one of the members, and forgets those of all other nodes.
func (q *questions) of(leader string, members map[string]state.NodeRecord) *semaphore.Weighted {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.places == nil {
		q.places = make(map[string]*semaphore.Weighted)
	}
	if q.places[leader] == nil {
		maps.DeleteFunc(q.places, func(id string, _ *semaphore.Weighted) bool { _, ok := members[id]; return !ok })
		q.places[leader] = semaphore.NewWeighted(askedAtOnce)
	}
	return q.places[leader]
}

func (srv *Server) askOwner(ctx context.Context, t Seat, leader string, answer *api.Ownership) error {
	members := srv.Node.State().Nodes
	address := members[leader].Address
	if address == "" {
		return srv.noLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, askOwnerWithin)
	defer cancel()
	places := srv.asking.of(leader, members)
	err := places.Acquire(ctx, 1)
	if err == nil {
		defer places.Release(1)
		err = srv.Node.Call(ctx, address, api.PathOwner, api.OwnerRequest{Group: t.named()}, answer)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("no answer within %s", askOwnerWithin)
	}
	return err
}

// ownership is the leader's word.
func (srv *Server) ownership(_ context.Context, in api.OwnerRequest) (api.Ownership, error) {
	t, err := srv.seat(in.Group)
	if err != nil {
		return api.Ownership{}, err
	}
	return srv.ownershipIn(t)
}

// ownershipIn refuses unless this node leads the group.
func (srv *Server) ownershipIn(t Seat) (api.Ownership, error) {
	standing := t.Group.Standing()
	view := t.Owner.View()
	self, s := srv.Node.Self(), t.State()
	if !standing.Leading {
		return api.Ownership{}, state.Refuse(state.CodeNotLeader, "try again", "node %s is not the leader", self.Name)
	}
	out := api.Ownership{Why: view.Why, Term: standing.Term}
	if view.Owning && standing.LeaseUntil > boottime.Now() {
		out.Owner, out.Why = self.Name, whyOwner(s, self.Name)
		if out.Why != "" && view.Why != "" {
			out.Why += "; now: "
		}
		out.Why += view.Why
	}
	out.Moving = out.Owner == "" && boottime.Now()-view.Since < settleAfter
	if t.ID != state.DefaultGroup {
		return out, nil
	}
	voters := srv.voters(s)
	for _, answers := range voters {
		if answers {
			out.Reachable++
		}
	}
	if out.Reachable < len(voters) && !srv.changes.of(t.ID, srv.Node.State()).quiet(boottime.Now(), standing) {
		out.Reachable = 0 // a new leader has not heard from everyone yet
	}
	out.Troubles = mergeTroubles(reportedTroubles(s, srv.Hints.Seen()), srv.Hints.Troubles(), self.Name)
	return out, nil
}

// whyOwner is what the history says of how the owner came to be.
func whyOwner(s *state.State, owner string) string {
	for _, m := range slices.Backward(s.Moves) {
		if m.To == owner && !m.Loss {
			return fmt.Sprintf("%s (%s)", m.Reason, display.UTC(m.At))
		}
	}
	return ""
}

// reportedTroubles are those of the nodes that are alive, in all groups.
func reportedTroubles(s *state.State, hints map[string]health.Seen) (all []api.Trouble) {
	for id, h := range hints {
		if h.Age < aliveAge {
			all = append(all, h.Troubles(owner.NameOf(s, id))...)
		}
	}
	return all
}

// mergeTroubles takes what a node knows of itself for what others say of it.
func mergeTroubles(all, own []api.Trouble, self string) []api.Trouble {
	all = slices.DeleteFunc(all, func(t api.Trouble) bool { return t.Node == self })
	all = append(all, own...)
	slices.SortFunc(all, compareTroubles)
	return all
}

func compareTroubles(a, b api.Trouble) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), a.Address.Compare(b.Address), cmp.Compare(a.Kind, b.Kind))
}
