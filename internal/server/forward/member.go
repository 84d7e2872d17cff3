package forward

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

// ToMember asks a member, or this node itself.
func ToMember[In, Out any](ctx context.Context, fw *Forwarder, id, address string, within time.Duration, path string, in In, out *Out, here func(context.Context, In) (Out, error)) (err error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if id == fw.Node.Self().NodeID {
		*out, err = here(ctx, in)
		return err
	}
	err = RetryUntilKnown(ctx, func() error { return fw.Node.Call(ctx, address, path, in, out) })
	if errors.Is(err, context.DeadlineExceeded) {
		return noAnswer(within)
	}
	return err
}

// RetryUntilKnown repeats ask while a member does not know this node yet. That happens after a
// start, until the member has applied the cluster's log.
func RetryUntilKnown(ctx context.Context, ask func() error) error {
	var unknown *state.Refusal
	for {
		err := ask()
		if unknown != nil && ctx.Err() != nil {
			return unknown
		}
		if !errors.As(err, &unknown) || unknown.Code != state.CodeNotLeader {
			return err
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return unknown
		}
	}
}

// noAnswer is context.DeadlineExceeded with a readable message.
type noAnswer time.Duration

func (n noAnswer) Error() string { return fmt.Sprintf("no answer within %s", time.Duration(n)) }

func (noAnswer) Unwrap() error { return context.DeadlineExceeded }
