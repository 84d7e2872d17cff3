package reports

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

// PathPush is where the leader of a group takes pushes.
const PathPush = "/peer/health"

// A Push is a node's health report for the leader of some groups.
type Push struct {
	Health json.RawMessage `json:"hint"`
	// Clock is the sender's wall clock, which orders the push among its relayed reports.
	Clock time.Time `json:"clock"`
	// Terms has the groups in which the sender follows the receiver, by ID.
	Terms map[string]uint64 `json:"terms"`
}

// A Pushed is a push and the time at which it has arrived.
type Pushed struct {
	Push
	At time.Duration
}

// Pushes returns the last push of each node, by node ID. A push expires, because the sender's clock may have been set back.
func (t *Table) Pushes() map[string]Pushed {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	maps.DeleteFunc(t.pushed, func(_ string, p Pushed) bool { return now-p.At > Fresh })
	return maps.Clone(t.pushed)
}

// withPushes replaces the health report in each relayed report that is older than its node's last push.
func withPushes(reports []Seen, pushes map[string]Pushed, now time.Duration) []Seen {
	for i, r := range reports {
		if p, ok := pushes[r.NodeID]; ok && p.Clock.After(r.Clock) {
			if age := now - p.At; age < r.Age || !bytes.Equal(p.Health, r.Health) { // a stamp leaves the clock as it is
				reports[i].Health, reports[i].Age = p.Health, age
			}
		}
	}
	return reports
}

// HandlePush stores a push. It asks for another if this node does not lead all the groups yet,
// because a report counts only from then on.
func (e *Exchange) HandlePush(ctx context.Context, p Push) (any, error) {
	peer := port.PeerFromContext(ctx)
	node, ok := e.main().State().Nodes[peer]
	if !ok {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", peer)
	}
	if err := e.opts.Believed(ctx); err != nil {
		return nil, err
	}
	if err := Check(Report{Health: p.Health, Clock: p.Clock}); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "report of node %s: %s", node.Name, err)
	}
	var early error
	for id := range p.Terms {
		if g := e.opts.Group(id); g == nil || !g.Status().Leading {
			early = state.Refuse(state.CodeNotLeader, "", "this node is not the leader of group %.64q", id)
			break
		}
	}
	e.mu.Lock()
	e.pushed[peer] = Pushed{Push{Health: p.Health, Clock: p.Clock}, e.now()}
	e.mu.Unlock()
	e.opts.Changed.Notify()
	return nil, early
}

// GroupChanged is called at each change of a group beside the default one.
func (e *Exchange) GroupChanged() { wait.Notify(e.pushDue) }

// pushes returns the present push for each other node that leads a group beside the default one.
func (e *Exchange) pushes() map[string]Push {
	e.mu.Lock()
	health, clock := e.own.Health, time.Now()
	e.mu.Unlock()
	out := make(map[string]Push)
	for _, g := range e.opts.Groups()[1:] {
		leader, _ := g.Leader()
		if leader == "" || leader == e.opts.Self || health == nil {
			continue
		}
		if _, ok := out[leader]; !ok {
			out[leader] = Push{Health: health, Clock: clock, Terms: make(map[string]uint64)}
		}
		out[leader].Terms[g.Name()] = g.Position().Term
	}
	return out
}

// FlushHealth sends this node's health report to the leaders of all groups, and waits for their replies.
// A node that is about to stop calls it, because its last report may not have left yet.
func (e *Exchange) FlushHealth(ctx context.Context) {
	e.mu.Lock()
	last := Push{Health: e.own.Health, Clock: time.Now().Add(time.Nanosecond)} // newer than a report of this instant
	e.mu.Unlock()
	var calls sync.WaitGroup
	defer calls.Wait()
	told := map[string]bool{e.opts.Self: true}
	for _, g := range e.opts.Groups() {
		if leader, _ := g.Leader(); leader != "" && !told[leader] {
			told[leader] = true
			calls.Go(func() { e.sendPush(ctx, leader, last, 0) })
		}
	}
}

// A pushTarget is what RunPushes knows about one leader.
type pushTarget struct {
	id    string
	sent  Push
	busy  bool
	pause time.Duration // before the last retry; 0 if no retry is due
}

// RunPushes sends a push when a group has a new leader or the health report has changed. Each
// leader has its own call, so that a dead one delays no other.
func (e *Exchange) RunPushes(ctx context.Context) {
	if e.opts.Witness {
		return // no leader hands over to it
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	targets, done := make(map[string]pushTarget), make(chan pushTarget)
	for {
		relay, _ := e.main().Leader() // it gets each change as a report
		for id, p := range e.pushes() {
			t := targets[id]
			if t.busy || t.pause == 0 && maps.Equal(t.sent.Terms, p.Terms) && (id == relay || bytes.Equal(t.sent.Health, p.Health)) {
				continue
			}
			targets[id] = pushTarget{busy: true}
			calls.Go(func() {
				pause := e.sendPush(ctx, id, p, t.pause)
				select {
				case <-time.After(max(pause, time.Duration(len(e.main().State().Groups))*reportSpacing)):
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
		case <-e.pushDue:
		case <-ctx.Done():
			return
		}
	}
}

// sendPush returns the pause before a retry, or 0 for no retry. A leader that is unreachable
// still gets the relayed report.
func (e *Exchange) sendPush(ctx context.Context, id string, p Push, lastPause time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := e.opts.Client.CallNode(ctx, id, e.main().State().Nodes[id].Address, PathPush, p, nil)
	if refused, ok := errors.AsType[*state.Refusal](err); ok && refused.Code == state.CodeNotLeader {
		return backoff.Next(lastPause, reportAgain, Interval)
	}
	if err != nil {
		e.opts.Log.Debug("cannot report to the leader", "leader", id, "error", err)
	}
	return 0
}
