package server

import (
	"context"
	"errors"
	"time"
)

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
