package netlab

import (
	"context"
	"fmt"
	"time"
)

// The pause between two looks grows with the wait, and with the time of a look: many conditions
// start a program, which takes the processor from what is waited for.
const (
	minPause = 2 * time.Millisecond
	maxPause = 50 * time.Millisecond
	// costlyPause replaces maxPause after a look that took longer than costlyLook.
	costlyPause, costlyLook = 250 * time.Millisecond, 10 * time.Millisecond
)

func pauseAfter(waited, look time.Duration) time.Duration {
	if look > costlyLook {
		return min(waited/4, costlyPause)
	}
	return min(max(waited/10, minPause), maxPause)
}

// WaitFor calls cond until it returns nil. When ctx ends first the error says
// what was waited for, how long, and the last reason cond gave. A context without
// a deadline is given one of 30 s, so that no wait is endless.
func WaitFor(ctx context.Context, what string, cond func() error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
	}
	start := time.Now()
	for {
		looked := time.Now()
		err := cond()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w after %v; last: %w", what, context.Cause(ctx), time.Since(start).Round(time.Millisecond), err)
		case <-time.After(pauseAfter(time.Since(start), time.Since(looked))):
		}
	}
}
