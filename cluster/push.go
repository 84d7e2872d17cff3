package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// Reports travel through the default group's leader, which relays them once a second. The leader of
// another group cannot wait that long: it hands over only to a node that has reported since the
// election. So each node also pushes its health report straight to those leaders.

const pathPush = "/peer/health"

// A push is a node's health report for the leader of some groups.
type push struct {
	Health json.RawMessage `json:"hint"`
	// Clock is the sender's wall clock, which orders the push among its relayed reports.
	Clock time.Time `json:"clock"`
	// Terms has the groups in which the sender follows the receiver, by ID.
	Terms map[string]uint64 `json:"terms"`
}

type pushedAt struct {
	push
	at time.Duration
}

// withPushes replaces the health report in each relayed report that is older than its node's last
// push. A push expires, because the sender's clock may have been set back.
func (t *reportTable) withPushes(reports []SeenReport) []SeenReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	maps.DeleteFunc(t.pushed, func(_ string, p pushedAt) bool { return now-p.at > reportFresh })
	for i, r := range reports {
		if p, ok := t.pushed[r.NodeID]; ok && p.Clock.After(r.Clock) {
			if age := now - p.at; age < r.Age || !bytes.Equal(p.Health, r.Health) { // a stamp leaves the clock as it is
				reports[i].Health, reports[i].Age = p.Health, age
			}
		}
	}
	return reports
}

// handlePush stores a push. It asks for another if this node does not lead all the groups yet,
// because a report counts only from then on.
func (n *Node) handlePush(ctx context.Context, p push) (any, error) {
	peer := port.PeerFromContext(ctx)
	if _, ok := n.State().Nodes[peer]; !ok {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", peer)
	}
	if err := n.believed(ctx); err != nil {
		return nil, err
	}
	if err := checkReport(Report{Health: p.Health, Clock: p.Clock}); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "report of node %s: %s", n.nameOf(peer), err)
	}
	var early error
	for id := range p.Terms {
		if g := n.Group(id); g == nil || !g.Status().Leading {
			early = state.Refuse(state.CodeNotLeader, "", "this node is not the leader of group %.64q", id)
			break
		}
	}
	n.reports.mu.Lock()
	n.reports.pushed[peer] = pushedAt{push{Health: p.Health, Clock: p.Clock}, n.reports.now()}
	n.reports.mu.Unlock()
	n.changed.Notify()
	return nil, early
}

// groupChanged is called at each change of a group beside the default one.
func (n *Node) groupChanged() {
	n.reconcileSoon()
	wait.Notify(n.reports.pushDue)
}

// pushes returns the present push for each other node that leads a group beside the default one.
func (n *Node) pushes() map[string]push {
	n.reports.mu.Lock()
	hint, clock := n.reports.own.Health, time.Now()
	n.reports.mu.Unlock()
	out := make(map[string]push)
	for id, o := range n.groups.all() {
		leader, _ := o.group.Leader()
		if leader == "" || leader == n.opts.Identity.NodeID || hint == nil {
			continue
		}
		if _, ok := out[leader]; !ok {
			out[leader] = push{Health: hint, Clock: clock, Terms: make(map[string]uint64)}
		}
		out[leader].Terms[id] = o.group.Position().Term
	}
	return out
}

// FlushHealth sends this node's health report to the leaders of all groups, and waits for their replies.
// A node that is about to stop calls it, because its last report may not have left yet.
func (n *Node) FlushHealth(ctx context.Context) {
	n.reports.mu.Lock()
	last := push{Health: n.reports.own.Health, Clock: time.Now().Add(time.Nanosecond)} // newer than a report of this instant
	n.reports.mu.Unlock()
	var calls sync.WaitGroup
	defer calls.Wait()
	told := map[string]bool{n.opts.Identity.NodeID: true}
	for _, g := range n.all() {
		if leader, _ := g.Leader(); leader != "" && !told[leader] {
			told[leader] = true
			calls.Go(func() { n.sendPush(ctx, leader, last, 0) })
		}
	}
}

// A pushTarget is what keepPushing knows about one leader.
type pushTarget struct {
	id    string
	sent  push
	busy  bool
	pause time.Duration // before the last retry; 0 if no retry is due
}

// keepPushing sends a push when a group has a new leader or the health report has changed. Each
// leader has its own call, so that a dead one delays no other.
func (n *Node) keepPushing(ctx context.Context) {
	if n.opts.Identity.Witness {
		return // no leader hands over to it
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	targets, done := make(map[string]pushTarget), make(chan pushTarget)
	for {
		relay, _ := n.group.Leader() // it gets each change as a report
		for id, p := range n.pushes() {
			t := targets[id]
			if t.busy || t.pause == 0 && maps.Equal(t.sent.Terms, p.Terms) && (id == relay || bytes.Equal(t.sent.Health, p.Health)) {
				continue
			}
			targets[id] = pushTarget{busy: true}
			calls.Go(func() {
				pause := n.sendPush(ctx, id, p, t.pause)
				select {
				case <-time.After(max(pause, time.Duration(len(n.State().Groups))*reportSpacing)):
				case <-ctx.Done():
				}
				select {
				case done <- pushTarget{id: id, sent: p, pause: pause}:
				case <-ctx.Done():
				}
			})
		}
		select {
		case t := <-done:
			targets[t.id] = t
		case <-n.reports.pushDue:
		case <-ctx.Done():
			return
		}
	}
}

// sendPush returns the pause before a retry, or 0 for no retry. A leader that is unreachable, or too
// old to know pushes, still gets the relayed report.
func (n *Node) sendPush(ctx context.Context, id string, p push, lastPause time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := n.client.CallNode(ctx, id, n.State().Nodes[id].Address, pathPush, p, nil)
	if refused, ok := errors.AsType[*state.Refusal](err); ok && refused.Code == state.CodeNotLeader {
		return backoff.Next(lastPause, reportAgain, reportInterval)
	}
	if err != nil {
		n.log.Debug("cannot report to the leader", "leader", id, "error", err)
	}
	return 0
}
