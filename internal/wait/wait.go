// Package wait has the small tools with which loops sleep and wake each other.
//
// An idle process costs what its wake-ups cost. A [Ticker] therefore ticks at multiples of its
// interval, so that a dozen loops that each run once a second wake the process once.
package wait

import (
	"context"
	"time"
)

// Notify wakes the reader of a channel of capacity 1, and never blocks. Notifications that the
// reader has not yet received merge into one.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d. It returns the cause of ctx if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
