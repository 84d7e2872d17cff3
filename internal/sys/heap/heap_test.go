package heap

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func TestDue(t *testing.T) {
	for _, c := range []struct {
		live, allocated uint64
		want            bool
	}{
		{0, 2 * mib, false},
		{2 * mib, 5 * mib, false},
		{6 * mib, 10 * mib, true},
		{40 * mib, 50 * mib, false},
		{40 * mib, 51 * mib, true},
		{40 * mib, 39 * mib, false},
	} {
		if got := due(c.live, c.allocated); got != c.want {
			t.Errorf("due(%d, %d) = %v, want %v", c.live, c.allocated, got, c.want)
		}
	}
}

var garbage []byte

func collections() uint64 {
	cycles := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(cycles)
	return cycles[0].Value.Uint64()
}

func TestOnlyARestCollectsEarly(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	for setting, wantAtRest := range map[string]uint64{"": 1, "100": 0} {
		t.Setenv("GOGC", setting)
		synctest.Test(t, func(t *testing.T) {
			var limit sync.WaitGroup
			defer limit.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			live := make([]byte, 64*mib)
			runtime.GC()
			limit.Go(func() { Limit(ctx) })
			synctest.Wait()

			before := collections()
			for range 32 {
				garbage = make([]byte, mib)
			}
			if n := collections() - before; n != 0 {
				t.Errorf("GOGC=%q: a burst of half the live heap met %d collections", setting, n)
			}
			time.Sleep(3 * interval)
			synctest.Wait()
			if n := collections() - before; n != wantAtRest {
				t.Errorf("GOGC=%q: %d collections at rest, want %d", setting, n, wantAtRest)
			}
			runtime.KeepAlive(live)
		})
	}
}
