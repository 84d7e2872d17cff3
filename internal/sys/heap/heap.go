// Package heap limits the garbage that a large heap keeps at rest.
//
// It leaves GOGC alone. A lower value would make a takeover of many groups collect several times, at real-time priority.
package heap

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// interval is much longer than a takeover, so that the two rarely meet.
	interval = 5 * time.Second
	// room is the garbage that any heap may keep. Go collects a small site's heap before it has that much.
	room = 3 << 20
	// A large heap may keep one part in share, so that the work for each allocated byte has a bound.
	share = 4
)

// due reports whether a heap with that many live and allocated bytes is worth a collection.
func due(live, allocated uint64) bool {
	return allocated > live+max(room, live/share)
}

// Limit collects garbage until ctx ends, unless the environment sets GOGC.
func Limit(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	sizes := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	for wait.Sleep(ctx, wait.UntilAligned(interval)) == nil {
		metrics.Read(sizes)
		if due(sizes[0].Value.Uint64(), sizes[1].Value.Uint64()) {
			runtime.GC()
		}
	}
}
