package status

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
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Only the leader knows the owner for certain. Any other node therefore asks the leader for each
// request of an operator, and reports the owner as unknown if it cannot tell.

const (
	// askOwnerWithin bounds one question to the leader.
	askOwnerWithin = 400 * time.Millisecond
	// settleWithin limits how long a response waits for a change in progress. A change is taken to
	// be in progress until settleAfter after the last change of leader.
	settleWithin = 700 * time.Millisecond
	settleAfter  = time.Second
)

// Owners finds the owner of each group.
type Owners struct {
	Node   Node
	View   *view.View
	Quorum view.Quorum
	// Reports gives this node's own address faults.
	Reports interface{ AddressFaults() []api.Trouble }
	// Ask calls Answer on the member at an address.
	Ask func(ctx context.Context, address string, in api.OwnerRequest, out *api.Ownership) error

	changes changeWatches
	asking  leaderLimits
}

// An Ownership is what a node knows about the owner of a group.
type Ownership struct {
	// Owner is a node name. If it is "", known tells "no owner" from "owner unknown".
	Owner string
	known bool
	// moving means that the leader has just stopped owning, and may be handing over.
	moving bool
	// Why explains the owner, its absence, or why it is unknown.
	Why string
	// reachable (the number of voters, 0 if unknown) and addressFaults describe the whole cluster. They
	// are set only for the default group.
	reachable     int
	silent        []string // the other voters, by name
	addressFaults []api.Trouble
}

// localKnowledge is what a node that is not the leader knows by itself.
type localKnowledge struct {
	outdated string // why the node is permanently out of the cluster, or ""
	phase    string // what the node waits for if it is not a member yet
	founded  bool
	leader   string        // name, "" for none
	heard    time.Duration // since the leader was heard
	lease    time.Duration
	owned    bool   // the leader is known to have owned in its term
	asked    error  // why the leader gave no answer
	quorum   string // what is known of a cluster without a leader, or ""
	noneCan  bool   // neither side of the partition can have a majority
	searched time.Duration
}

// localView returns the view that is possible without an answer from the leader.
func localView(in localKnowledge) Ownership {
	switch {
	case in.outdated != "":
		return Ownership{Why: in.outdated}
	case in.phase != "":
		return Ownership{Why: "this node is not in the cluster yet: " + in.phase}
	case !in.founded:
		return Ownership{known: true, Why: "the cluster has not been bootstrapped yet"}
	case in.leader == "" && in.quorum == "":
		return Ownership{Why: fmt.Sprintf("the nodes have not agreed on an owner for %s", display.Duration(owner.RoundTime(in.searched)))}
	case in.leader == "" && in.noneCan:
		return Ownership{known: true, Why: in.quorum}
	case in.leader == "":
		return Ownership{Why: in.quorum + "; this node serves nothing"}
	case in.owned && in.heard < in.lease:
		return Ownership{Owner: in.leader, known: true}
	case in.asked != nil && !errors.Is(in.asked, errNotAsked):
		return Ownership{Why: fmt.Sprintf("the nodes have chosen %s, which has not confirmed that it owns the addresses: %s", in.leader, display.OneLine(in.asked))}
	}
	return Ownership{Why: "the nodes have chosen " + in.leader + ", which has not reported that it owns the addresses"}
}

// A changeWatch tracks when the leader or its term last changed.
type changeWatch struct {
	mu     sync.Mutex
	leader string
	term   uint64
	at     time.Duration
}

// quiet reports whether the last change was more than settleAfter ago.
func (c *changeWatch) quiet(now time.Duration, s group.Status) bool {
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

// Find finds the owner of a group. It waits briefly for a change in progress, so that an
// operator does not see "nobody" during a planned move.
func (ow *Owners) Find(ctx context.Context, t view.Group) Ownership {
	end := boottime.Now() + settleWithin
	// Back off: a leader that is slow to own is busy, and each poll sends it another request.
	for pause := view.SettlePoll; ; pause += pause / 2 {
		changed := t.Raft.Changed()
		standing := t.Raft.Status()
		quiet := ow.changes.of(t.ID, ow.Node.State()).quiet(boottime.Now(), standing)
		seen := ow.viewNow(t, standing, func(leader string, answer *api.Ownership) error { return ow.askOwner(ctx, t, leader, answer) })
		switch {
		case seen.Owner != "", boottime.Now() >= end:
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

// notAsked replaces the request to the leader where none may be sent.
func notAsked(string, *api.Ownership) error { return errNotAsked }

// viewNow polls the ownership once. ask sends the request to the leader.
func (ow *Owners) viewNow(t view.Group, standing group.Status, ask func(leader string, answer *api.Ownership) error) Ownership {
	self, s := ow.Node.Self(), t.State()
	if standing.Leading {
		if own, err := ow.ownershipIn(t); err == nil {
			return ow.viewWithoutPeer(t, leaderView(own))
		}
	}
	if view := t.Owner.View(); standing.StandIn && view.Owning {
		return ow.withOwnAddressFaults(t, Ownership{Owner: self.Name, known: true, Why: self.Name + " serves without its peer"})
	}
	in := localKnowledge{
		phase: ow.Node.Phase(), founded: s.Founded(), heard: standing.Heard, lease: lease.Length(s.Heartbeat.Counted()),
		searched: ow.Quorum.Leaderless(boottime.Now()),
	}
	in.quorum, in.noneCan = ow.Quorum.State()
	in.noneCan = in.noneCan && !ow.View.Tiebreak().HasThirdVote() // the peer may be a majority by itself
	if f := ow.Node.FencedOut(); f != nil && f.Kind == identity.FindingSuperseded {
		in.outdated = f.Text
	}
	if standing.LeaderID == "" || standing.LeaderID == self.NodeID {
		return ow.withOwnAddressFaults(t, ow.viewWithoutPeer(t, localView(in)))
	}
	in.leader = owner.NameOf(s, standing.LeaderID)
	reports := ow.View.Reports()
	in.owned = owner.OwnedIn(s, t.Name, standing.LeaderID, standing.Term, health.Owns(health.In(t.ID, reports)))
	var answer api.Ownership
	if in.asked = ask(standing.LeaderID, &answer); in.asked == nil {
		return ow.withOwnAddressFaults(t, leaderView(answer))
	}
	seen := localView(in)
	if seen.Owner != "" {
		seen.Why = whyOwner(s, seen.Owner)
	}
	if t.ID == state.DefaultGroup {
		seen.addressFaults = reportedAddressFaults(s, reports)
	}
	return ow.withOwnAddressFaults(t, seen)
}

// leaderView converts the leader's answer.
func leaderView(own api.Ownership) Ownership {
	return Ownership{Owner: own.Owner, known: true, moving: own.Moving, Why: own.Why, reachable: own.Reachable, silent: own.Silent, addressFaults: own.Troubles}
}

// withOwnAddressFaults adds this node's own address faults to the view of the default group.
func (ow *Owners) withOwnAddressFaults(t view.Group, seen Ownership) Ownership {
	if t.ID == state.DefaultGroup {
		seen.addressFaults = mergeAddressFaults(seen.addressFaults, ow.Reports.AddressFaults(), ow.Node.Self().Name)
	}
	return seen
}

// askedAtOnce limits concurrent requests to one leader. Each needs a connection, so a status of
// many groups would otherwise cost both nodes a handshake per group.
const askedAtOnce = 4

// leaderLimits limits the requests to each leader separately, so that a frozen leader delays no
// other.
type leaderLimits struct {
	mu    sync.Mutex
	slots map[string]*semaphore.Weighted // by node ID
}

// of returns the semaphore of a member, and forgets those of former members.
func (q *leaderLimits) of(leader string, members map[string]state.NodeRecord) *semaphore.Weighted {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.slots == nil {
		q.slots = make(map[string]*semaphore.Weighted)
	}
	if q.slots[leader] == nil {
		maps.DeleteFunc(q.slots, func(id string, _ *semaphore.Weighted) bool { _, ok := members[id]; return !ok })
		q.slots[leader] = semaphore.NewWeighted(askedAtOnce)
	}
	return q.slots[leader]
}

func (ow *Owners) askOwner(ctx context.Context, t view.Group, leader string, answer *api.Ownership) error {
	members := ow.Node.State().Nodes
	address := members[leader].Address
	if address == "" {
		return ow.View.NoLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, askOwnerWithin)
	defer cancel()
	slots := ow.asking.of(leader, members)
	err := slots.Acquire(ctx, 1)
	if err == nil {
		defer slots.Release(1)
		err = ow.Ask(ctx, address, api.OwnerRequest{Group: t.RequestID()}, answer)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("no answer within %s", askOwnerWithin)
	}
	return err
}

// Answer answers another member's request for the owner of a group.
func (ow *Owners) Answer(_ context.Context, in api.OwnerRequest) (api.Ownership, error) {
	t, err := ow.View.GroupByID(in.Group)
	if err != nil {
		return api.Ownership{}, err
	}
	return ow.ownershipIn(t)
}

// ownershipIn refuses unless this node leads the group.
func (ow *Owners) ownershipIn(t view.Group) (api.Ownership, error) {
	standing := t.Raft.Status()
	view := t.Owner.View()
	self, s := ow.Node.Self(), t.State()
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
	voters := ow.View.Voters(s)
	for name, answers := range voters {
		if answers {
			out.Reachable++
		} else {
			out.Silent = append(out.Silent, name)
		}
	}
	slices.Sort(out.Silent)
	if out.Reachable < len(voters) && !ow.changes.of(t.ID, ow.Node.State()).quiet(boottime.Now(), standing) {
		out.Reachable = 0 // a new leader has not heard from everyone yet
	}
	out.Troubles = mergeAddressFaults(reportedAddressFaults(s, ow.View.Reports()), ow.Reports.AddressFaults(), self.Name)
	return out, nil
}

// whyOwner returns the reason and time of the move to this owner, from the history.
func whyOwner(s *state.State, owner string) string {
	for _, m := range slices.Backward(s.Moves) {
		if m.To == owner && !m.Loss {
			return fmt.Sprintf("at the last move: %s (%s)", m.Reason, display.UTC(m.At))
		}
	}
	return ""
}

// reportedAddressFaults are those of the nodes that are alive, in all groups.
func reportedAddressFaults(s *state.State, reports map[string]health.Seen) (all []api.Trouble) {
	for id, h := range reports {
		if h.Age < view.AliveAge {
			all = append(all, h.AddressFaults(owner.NameOf(s, id))...)
		}
	}
	return all
}

// mergeAddressFaults replaces what others report about this node by its own address faults.
func mergeAddressFaults(all, own []api.Trouble, self string) []api.Trouble {
	all = slices.DeleteFunc(all, func(t api.Trouble) bool { return t.Node == self })
	all = append(all, own...)
	slices.SortStableFunc(all, func(a, b api.Trouble) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), a.Address.Compare(b.Address), cmp.Compare(a.Kind, b.Kind))
	})
	return all
}

// viewWithoutPeer corrects the view of a group that has no owner here, while the peer is away.
func (ow *Owners) viewWithoutPeer(t view.Group, seen Ownership) Ownership {
	tiebreak := ow.View.Tiebreak()
	if seen.Owner != "" || tiebreak == nil || tiebreak.Away == nil {
		return seen
	}
	switch peer := tiebreak.Away; {
	case slices.Contains(peer.Serves, t.ID):
		seen.Owner, seen.known, seen.Why = peer.Name, true, "its frames on the LAN show that"
	case t.Raft.Status().LeaseUntil <= boottime.Now():
		// The peer may have the third vote, or stand in.
		seen.known, seen.Why = peer.Stopped || peer.Gone, tiebreak.Problems[0].What
	}
	return seen
}
