//go:build nightly

package daemon_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func liveHeapKiB() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc >> 10)
}

// An hour of the soak does not fill the history or the list of removed members. These rounds do, so
// any later growth of the node that is never restarted is a leak.
func TestHeapOfAPairLevelsOff(t *testing.T) {
	const (
		roundsToFill = 300
		keptStates   = 32 // as in cluster/state
		// net/http keeps a spent waiter of 1 KiB for each node whose last dial has failed.
		slackKiB = 2 * roundsToFill
	)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		file := "raft {\n heartbeat_timeout 300ms\n}\n" + daemontest.File(100)
		all := w.Start(file, file)
		lasting, other := all[0], all[1]
		heapAfter := func(rounds int) int {
			for range rounds {
				w.AwaitHealthy(all...)
				daemontest.Must[api.TransferResult](lasting, api.PathTransfer, api.TransferRequest{Node: other.Name})
				other.Kill()
				w.AwaitOwner(daemontest.VIP, lasting)
				other.Start()
				w.AwaitHealthy(all...)
				other.Kill()
				time.Sleep(5 * time.Second)
				if err := other.Join(lasting, daemontest.JoinOptions{Replace: true}); err != nil {
					t.Fatal(err)
				}
				other.Start()
			}
			w.AwaitHealthy(all...)
			// A node keeps each of its last states until a report has needed the hash. A burst of changes
			// leaves megabytes of them, by chance, and these single changes push them out.
			for i := range keptStates {
				daemontest.Must[api.Done](lasting, api.PathDrain, api.DrainRequest{Node: other.Name, Drained: i%2 == 0})
				time.Sleep(10 * time.Second)
			}
			time.Sleep(time.Minute)
			return liveHeapKiB()
		}
		first, full, later := heapAfter(1), heapAfter(roundsToFill), heapAfter(roundsToFill)
		t.Logf("live heap of both daemons: %d KiB at first, %d KiB after %d rounds, %d KiB after as many more", first, full, roundsToFill, later)
		if later > full+slackKiB {
			t.Errorf("the heap has grown by %d KiB after all bounds were reached", later-full)
		}
	})
}
