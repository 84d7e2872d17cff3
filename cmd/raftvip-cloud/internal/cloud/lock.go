package cloud

import (
	"context"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A ChangeLock serialises changes to a resource that is written as a whole, where concurrent
// changes would undo each other.
type ChangeLock chan struct{}

// NewChangeLock returns an unlocked ChangeLock.
func NewChangeLock() ChangeLock { return make(ChangeLock, 1) }

// Take waits for the lock or the end of ctx. done releases the lock.
func (t ChangeLock) Take(ctx context.Context) (done func(), err error) {
	select {
	case t <- struct{}{}:
		return func() { <-t }, nil
	case <-ctx.Done():
		return nil, Fault("wait for another move", context.Cause(ctx), message.Retryable)
	}
}
