package heap

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestPercentFor(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 2 << 20: 100, 3 << 20: 100, 6 << 20: 50, 30 << 20: 35} {
		if got := percentFor(live); got != want {
			t.Errorf("percentFor(%d) = %d, want %d", live, got, want)
		}
	}
}

func TestLimitFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	Limit()
	await := func(want uint64) {
		t.Helper()
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for range 1000 {
			runtime.GC()
			time.Sleep(time.Millisecond)
			metrics.Read(percent)
			if percent[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d", percent[0].Value.Uint64(), want)
	}
	large := make([]byte, 32<<20)
	await(leastPercent)
	runtime.KeepAlive(large)
	await(defaultPercent)
}
