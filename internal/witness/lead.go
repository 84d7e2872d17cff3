package witness

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// stopWithin bounds the hand-overs of a witness that is stopping.
const stopWithin = 500 * time.Millisecond

// A lead is a group that this witness may be elected to lead: as the last resort, when it
// has the newest log, or nobody else can. It hands the group over to the best node that may
// own. It implements operate.Owner.
type lead struct {
	id      string
	node    *cluster.Node
	group   *group.Group
	reports func() map[string]health.Seen
	log     *slog.Logger

	mu      sync.Mutex // one hand-over at a time
	policy  policy.State
	term    uint64
	retries policy.Retries

	view struct {
		sync.Mutex
		owner.View
	}
}

// lookAtAll hands over the groups that this node leads, and returns when to look again. It tries
// all at once, as a hand-over can take a timeout to fail.
func lookAtAll(ctx context.Context, leads []*lead) time.Duration {
	next := slices.Repeat([]time.Duration{time.Second}, len(leads)+1)
	var looks sync.WaitGroup
	for i, l := range leads {
		if standing := l.group.Status(); standing.Leading {
			looks.Go(func() { next[i] = l.look(ctx, standing) })
		} else {
			l.say("another node leads")
		}
	}
	looks.Wait()
	return slices.Min(next)
}

// look hands over a group that this node leads, and returns when to look again.
func (l *lead) look(ctx context.Context, standing group.Status) time.Duration {
	now := boottime.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != standing.Term {
		l.policy, l.term, l.retries = policy.State{}, standing.Term, policy.Retries{}
		l.log.Info("this witness is the leader; it hands over as soon as another node is eligible", "group", l.id, "term", standing.Term)
	}
	self, nodes := l.node.Self().NodeID, l.candidates()
	var d policy.Decision
	l.policy, d = policy.Step(l.policy, now, self, false, nodes)
	due := d.Transfer && standing.LeaseUntil > now
	if due {
		d, due = l.retries.Next(d, l.policy, now, self, false, false, nodes)
	}
	l.say(d.Reason)
	if !due {
		return min(d.NextCheck, time.Second/10)
	}
	if err := l.handOver(ctx, d.To, d.Reason, false); err != nil {
		l.log.Warn("cannot hand over", "group", l.id, "error", err)
		l.retries.Fail(now, boottime.Now(), d.To)
	}
	return time.Second / 100
}

func (l *lead) say(why string) {
	l.view.Lock()
	defer l.view.Unlock()
	l.view.LastIteration = boottime.Now()
	if l.view.Why != why {
		l.view.Why, l.view.Since = why, l.view.LastIteration
	}
}

func (l *lead) handOver(ctx context.Context, to, reason string, manual bool) error {
	if err := l.group.Prepare(ctx, to); err != nil {
		return err
	}
	l.log.Info("handing over", "group", l.id, "to", owner.NameOf(l.node.State(), to), "reason", reason)
	return l.group.Transfer(ctx, to, reason, manual)
}

// candidates are the members as the policy sees them.
func (l *lead) candidates() []policy.Node {
	s := l.node.State()
	suffrages := l.node.SuffragesIn(l.id)
	votes := func(id string) bool { return suffrages[id] == cluster.SuffrageVoter }
	connected := func(id string) bool {
		ago, ok := l.group.LastAck(id)
		return ok && policy.InContact(ago, s.Heartbeat.Current)
	}
	return health.Candidates(s, l.id, l.node.Self().NodeID, health.In(l.id, l.reports()), votes, connected, false)
}

// View implements operate.Owner: a witness owns nothing.
func (l *lead) View() owner.View {
	l.view.Lock()
	defer l.view.Unlock()
	return l.view.View
}

// Stay implements operate.Owner.
func (l *lead) Stay() {}

// Move implements operate.Owner.
func (l *lead) Move(ctx context.Context, r *owner.Request) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.group.Status().Leading {
		return state.Refuse(state.CodeNotLeader, "try again", "this node is no longer the leader")
	}
	why := ""
	nodes := l.candidates()
	for _, n := range nodes {
		if ok, reason := policy.Eligible(n); !ok && n.ID == r.To {
			return state.Refuse(state.CodeTransfer, `see "raftvip status"`, "%s cannot take over: it %s", n.Name, reason)
		} else if !ok && !n.Self {
			why += "; " + n.Name + " " + reason
		}
	}
	targets := policy.Rank(nodes, "")
	if r.To != "" {
		targets = []string{r.To}
	}
	if voter := anyVoter(nodes); len(targets) == 0 && voter != "" && (r.Anyone || r.Leaves) {
		targets = []string{voter}
	}
	if len(targets) == 0 {
		return state.Refuse(state.CodeTransfer, `see "raftvip status"`, "no other node can take over%s", why)
	}
	for i := 0; ; i++ {
		err := l.handOver(ctx, targets[i], r.Reason, r.Manual)
		if err == nil {
			r.Moved = targets[i]
			return nil
		}
		if !r.Anyone || i == len(targets)-1 || ctx.Err() != nil {
			return err
		}
		l.log.Warn("cannot hand over", "group", l.id, "error", err)
	}
}

// stop hands over to whoever can lead, so that the others need not wait for the end of a
// promise.
func (l *lead) stop() {
	if !l.group.Status().Leading {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopWithin)
	defer cancel()
	if err := l.Move(ctx, &owner.Request{Reason: cause.Stop.Text(l.node.Self().Name), Anyone: true}); err != nil {
		l.log.Warn("stopping without a hand-over: the other nodes elect a leader after the heartbeat timeout", "group", l.id, "error", err)
	}
}

// anyVoter is one that answers, or "": it can lead, though not own.
func anyVoter(nodes []policy.Node) string {
	for _, n := range nodes {
		if !n.Self && n.Voter && n.Connected {
			return n.ID
		}
	}
	return ""
}

// State is the cluster's, with what the group's own log says of what it may own.
func (l *lead) State() *state.State {
	s := l.node.State()
	if l.id == state.DefaultGroup {
		return s
	}
	own, joined := l.group.State(), *s
	joined.Instances, joined.Moves, joined.ListVersion = own.Instances, own.Moves, own.ListVersion
	if own.ListVersion == 0 {
		joined.ClusterID = "" // not founded
	}
	return &joined
}

// Snapshot implements view.Reader. A witness has no checks and no addresses.
func (l *lead) Snapshot() snapshot.Group {
	return snapshot.Group{ID: l.id, Owner: l.View(), State: l.State(), Checks: noChecks.Report(), Addresses: vip.Status{Applied: true}}
}
