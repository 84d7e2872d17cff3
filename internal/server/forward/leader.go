package forward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A Node is the part of cluster.Node that reaches the other members.
type Node interface {
	view.Node
	Advertise() string
	LeaderAddress() string
	Epoch() (own identity.Recovery, successor *store.Successor)
	Removed() bool
	Call(ctx context.Context, address, path string, in, out any) error
}

// A Forwarder sends requests to the member that must execute them.
type Forwarder struct {
	Node   Node
	View   *view.View
	Quorum view.Quorum
}

// ToLeaderOf executes a request on this node if it leads the group, and otherwise forwards it to the
// group's leader. The request must name the group by its ID.
func ToLeaderOf[In, Out any](ctx context.Context, fw *Forwarder, t view.Group, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	return callLeader(ctx, fw, func() (bool, string, error) {
		standing := t.Raft.Status()
		if standing.Leading {
			return true, "", nil
		}
		if t.ID == state.DefaultGroup {
			return false, fw.Node.LeaderAddress(), fw.View.NoLeader()
		}
		return false, fw.Node.State().Nodes[standing.LeaderID].Address, fw.View.NoLeaderOf(t)
	}, path, in, here)
}

// AwaitLeader waits out an election, and returns a refusal if the group still has no leader.
func (fw *Forwarder) AwaitLeader(ctx context.Context, t view.Group) error {
	if !fw.View.Await(ctx, LeaderWait, func() bool { return t.Raft.Status().LeaderID != "" }) {
		return fw.View.NoLeaderOf(t)
	}
	return nil
}

// AsLeader wraps f so that it runs only while this node leads.
func AsLeader[In, Out any](fw *Forwarder, f func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) {
		var none Out
		if !fw.View.DefaultRaft().Status().Leading {
			return none, state.Refuse(state.CodeNotLeader, "try again", "node %s is not the leader", fw.Node.Self().Name)
		}
		current := fw.View.DefaultRaft().UpToDate()
		out, err := f(ctx, in)
		// f may refuse based on the local state alone, without a commit that would reveal a stale
		// leader.
		if r, ok := errors.AsType[*state.Refusal](err); ok && !current && r.Code != state.CodeUncertain {
			return none, fw.View.Unconfirmed()
		}
		return out, err
	}
}

// LeaderWait bounds how long a request waits for a leader to appear.
const LeaderWait = 3 * time.Second

// ordinaryMove is how long a request waits for a leader without saying so. A hand-over is shorter.
const ordinaryMove = 500 * time.Millisecond

// ToLeader executes a request on the leader of the default group, which may be this node.
func ToLeader[In, Out any](ctx context.Context, fw *Forwarder, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	return ToLeaderOf(ctx, fw, fw.View.DefaultGroup(), path, in, here)
}

// callLeader executes a request on the leader that the who callback names, which may be this node.
// Without a leader it waits up to leaderWait, which is longer than an election. If no leader
// appears in time, it returns the error from who.
func callLeader[In, Out any](ctx context.Context, fw *Forwarder, who func() (leading bool, address string, none error), path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	deadline := time.Now().Add(LeaderWait)
	for {
		var out Out
		changed := fw.Node.Changed()
		leading, address, err := who()
		if leading {
			out, err = here(ctx, in)
		} else if address != "" && address != fw.Node.Advertise() {
			err = fw.send(ctx, address, func() bool { _, now, _ := who(); return now == address }, path, in, &out)
		}
		r, refused := errors.AsType[*state.Refusal](err)
		if !refused || r.Code != state.CodeNotLeader && r.Code != state.CodeNoLeader || time.Now().After(deadline) {
			return out, err
		}
		if time.Until(deadline) < LeaderWait-ordinaryMove {
			api.Progress(ctx, "waiting up to %s for a leader", LeaderWait)
		}
		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return out, err
		}
	}
}

// send sends a request on to the leader at an address; leads reports whether it still does.
func (fw *Forwarder) send(ctx context.Context, address string, leads func() bool, path string, in, out any) error {
	var sent atomic.Bool
	asking, done := whileLeads(ctx, leads, sent.Load, fw.Node.Changed)
	defer done()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }}
	err := fw.Node.Call(httptrace.WithClientTrace(asking, trace), address, path, in, out)
	switch {
	case err == nil || ctx.Err() != nil || !errors.Is(context.Cause(asking), errLeaderGone):
		return unanswered(err, address)
	case sent.Load():
		return api.WithHint(fmt.Errorf("%w; the change may have been applied", errLeaderGone), `see "raftvip status", and try again`)
	}
	return fw.View.NoLeader()
}

// unanswered translates the error of a request to the leader. A failed dial, as to a leader that
// has just died, means that nothing was sent, so the caller can wait for the next leader.
func unanswered(err error, address string) error {
	var refused *state.Refusal
	var dial *net.OpError
	switch {
	case err == nil, errors.As(err, &refused), errors.Is(err, errLeaderGone):
		return err
	case errors.As(err, &dial) && dial.Op == "dial":
		return state.Refuse(state.CodeNoLeader, dialerr.CauseOf(err).Advice(address), "the leader cannot be reached: %s", display.OneLine(err))
	}
	return api.WithHint(fmt.Errorf("no response from the leader; the change may have been applied: %w", err), `see "raftvip status", and try again`)
}

// answerWait is how long a forwarded request waits for a node that is no longer the leader. A node
// that has handed over answers soon; a partitioned or frozen node never does.
const answerWait = 10 * time.Second

// errLeaderGone is why such a request is given up.
var errLeaderGone = errors.New("the node that received the request is no longer the leader and does not answer")

// whileLeads returns a context that ends when leads has been false for answerWait. It ends
// immediately if the request has not been sent yet, because a dial to a machine without power
// outlasts the election. changed signals that leads may have changed. The caller must cancel the
// context.
func whileLeads(ctx context.Context, leads, sent func() bool, changed func() <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var gone <-chan time.Time // runs while the node is not the leader
		for {
			change := changed()
			switch {
			case leads():
				gone = nil
			case !sent():
				gone = time.After(0)
			case gone == nil:
				gone = time.After(answerWait)
			}
			select {
			case <-change:
			case <-gone:
				cancel(errLeaderGone)
				return
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil); <-ended }
}
