// Package testutil has helpers for the tests of any package: virtual time, polling, files, loggers
// and a certificate authority.
package testutil

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Synctest is [synctest.Test], made safe for the race detector. With the detector, the process has
// a GOMAXPROCS of 1 until the last bubble has ended.
//
// Go 1.26 has one race context for all timers of a bubble. Two goroutines that receive from
// expired timers at the same instant use it from two threads, and the process dies in
// ThreadSanitizer (https://go.dev/issue/78156). One thread cannot do that. The detector still finds
// races, because it looks for unordered accesses, whether they overlap or not.
func Synctest(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceEnabled {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

var (
	mu      sync.Mutex
	running int // bubbles
	procs   int // GOMAXPROCS before the first of them
)

func enter() {
	mu.Lock()
	defer mu.Unlock()
	if running++; running == 1 {
		procs = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	mu.Lock()
	defer mu.Unlock()
	if running--; running == 0 {
		runtime.GOMAXPROCS(procs)
	}
}
