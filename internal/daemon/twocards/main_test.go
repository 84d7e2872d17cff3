//go:debug tlsmlkem=0

package twocards

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain saves processor time, as the classic key exchange does. In virtual time a second processor only waits.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	m.Run()
}
