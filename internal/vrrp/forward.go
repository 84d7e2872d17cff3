package vrrp

import (
	"context"
	"runtime"
	"sync/atomic"
)

// forward calls wake after each change, until ctx ends.
func forward(ctx context.Context, changed func() <-chan struct{}, wake func()) {
	for {
		next := changed()
		wake()
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// merged returns a function that calls wake once for callers that are ready to run together.
//
// The woken loop reads all instances, and Go runs it before the goroutines that already wait. On one
// processor it would so run once for each instance, and the heartbeats would wait behind all of them.
func merged(wake func()) func() {
	var due atomic.Bool
	return func() {
		if due.Swap(true) {
			return
		}
		runtime.Gosched()
		due.Store(false)
		wake()
	}
}
