package cloud

import (
	"context"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Turns let one change after the other be made, where two at once would undo each other: what is
// changed is written as a whole.
type Turns chan struct{}

// NewTurns returns turns that nobody has.
func NewTurns() Turns { return make(Turns, 1) }

// Take waits for a turn, which ends with done, or for the end of ctx.
func (t Turns) Take(ctx context.Context) (done func(), err error) {
	select {
	case t <- struct{}{}:
		return func() { <-t }, nil
	case <-ctx.Done():
		return nil, Fault("wait for another move", context.Cause(ctx), message.Retryable)
	}
}
