package robot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

const (
	// maxSwitches is the webservice's limit for an hour. A node sees only its own switches, and its peer has
	// usually made as many, so manySwitches is less than half.
	maxSwitches, manySwitches = 50, 15
	// scarcePause keeps the retries of a failing switch from using up the rest.
	scarcePause = 3 * time.Minute
)

// A switchLog has the times of this node's switches, including those that failed.
type switchLog struct {
	mu    sync.Mutex
	times []time.Time
}

// lastHour adds switches, and returns how many the last hour has had.
func (l *switchLog) lastHour(add ...time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = slices.DeleteFunc(append(l.times, add...), func(at time.Time) bool { return time.Since(at) > time.Hour })
	return len(l.times)
}

// count records a switch and returns its error, with a longer retry delay if switches are scarce.
func (l *switchLog) count(err error) error {
	failure, failed := errors.AsType[*message.Error](err)
	if neverSent := cloud.Is(err, message.Expired); neverSent {
		return err
	}
	if l.lastHour(time.Now()) >= manySwitches && failed && failure.Class == message.Retryable {
		failure.RetryAfterMS = max(failure.RetryAfterMS, scarcePause.Milliseconds())
	}
	return err
}

func (l *switchLog) warn(ctx context.Context) {
	if l.lastHour() >= manySwitches {
		cloud.Warn(ctx, fmt.Sprintf("this node has asked for %d or more switches within an hour, and Hetzner allows %d for all nodes; "+
			"avoid planned moves, or a failover may have to wait", manySwitches, maxSwitches))
	}
}
