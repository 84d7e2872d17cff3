// Package heap limits the garbage that a large heap keeps between two collections.
package heap

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// room is the garbage that any heap may collect. A small site thus keeps Go's default, and its failover rarely meets a collection.
	room = 3 << 20
	// Go's default lets a heap double. Below leastPercent, collections would slow down the takeover of a large site.
	defaultPercent, leastPercent = 100, 35
)

// percentFor returns the value of GOGC for that many bytes of live heap.
func percentFor(live uint64) int {
	return int(min(max(100*room/max(live, 1), leastPercent), defaultPercent))
}

// Limit adapts GOGC after each collection, unless the environment sets it. A process calls it once.
func Limit() {
	if os.Getenv("GOGC") == "" {
		adapt(defaultPercent)
	}
}

// adapt calls itself after the next collection. before is the last value that it has set.
func adapt(before int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := percentFor(live[0].Value.Uint64())
	if percent != before { // setting it stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adapt, percent)
}
