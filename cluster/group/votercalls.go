package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// callTimeout ends a call to a voter, even if its caller has stopped waiting.
const callTimeout = time.Second

// callWait returns how long to wait for the voters' replies.
func (g *Group) callWait() time.Duration { return max(g.length(), 100*time.Millisecond) }

// call runs send for all voters in parallel. It succeeds when a majority, counting this node, has
// replied, and also the target unless that is "". It fails when the target fails, when too few
// voters reply, or after within. The remaining calls continue until callTimeout. stop cancels them
// and waits for them.
func (g *Group) call(ctx context.Context, voters []raft.Server, target string, within time.Duration,
	send func(context.Context, raft.Server) error) (stop func(), err error) {
	calls, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	g.activity.calls.Go(func() {
		select {
		case <-g.activity.ended:
			cancel()
		case <-calls.Done():
		}
	})
	type answer struct {
		id  string
		err error
	}
	answers := make(chan answer, len(voters))
	var sent sync.WaitGroup
	for _, s := range voters {
		sent.Go(func() { answers <- answer{string(s.ID), send(calls, s)} })
	}
	g.activity.calls.Go(func() { sent.Wait(); cancel() })
	// A finished call cannot open a new connection. So a voter that renews its promise and then
	// restarts cannot receive this release afterwards.
	stop = func() { cancel(); sent.Wait() }
	ctx, cancelWait := context.WithTimeout(ctx, within)
	defer cancelWait()
	needed := (len(voters) + 1) / 2 // a majority, together with this node
	reached := target == ""
	var failures []error
	for range voters {
		select {
		case a := <-answers:
			if a.err != nil {
				failure := fmt.Errorf("%s: %w", g.nameOf(a.id), a.err)
				if a.id == target {
					return stop, failure
				}
				failures = append(failures, failure)
				continue
			}
			needed--
			reached = reached || a.id == target
			if reached && needed <= 0 {
				return stop, nil
			}
		case <-ctx.Done():
			return stop, fmt.Errorf("the voters did not reply in time: %w", errors.Join(append(failures, ctx.Err())...))
		}
	}
	return stop, fmt.Errorf("too few voters replied: %w", errors.Join(failures...))
}
