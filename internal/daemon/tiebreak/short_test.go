//go:debug tlsmlkem=0

package tiebreak_test

import (
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
)

// TestMain saves processor time, as the classic key exchange does. In virtual time a second processor only waits.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	m.Run()
}

// settings returns the variants of a scenario, or only the first with -short.
func settings[T any](all ...T) []T {
	if testing.Short() {
		return all[:1]
	}
	return all
}

// namedSettings is the same for a table.
func namedSettings[T any](all map[string]T) map[string]T {
	some := map[string]T{}
	for _, name := range settings(slices.Sorted(maps.Keys(all))...) {
		some[name] = all[name]
	}
	return some
}
