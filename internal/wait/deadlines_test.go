package wait

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// virtualAlarm is an Alarm in virtual time, which counts how often it has rung.
type virtualAlarm struct {
	*time.Timer
	rings int
}

func (a *virtualAlarm) Set(d time.Duration) { a.Reset(d) }
func (a *virtualAlarm) Wait()               { <-a.C; a.rings++ }

func TestDeadlinesExpireWithFewWakeUps(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		use     func(a, b Timer)
		expired []time.Duration
		wakeUps int
	}{
		"never set":       {func(a, b Timer) {}, nil, 0},
		"in order":        {func(a, b Timer) { a.Reset(9 * ms); b.Reset(2 * ms) }, []time.Duration{2 * ms, 9 * ms}, 2},
		"together":        {func(a, b Timer) { a.Reset(ms); b.Reset(ms) }, []time.Duration{ms, ms}, 1},
		"in the past":     {func(a, b Timer) { a.Reset(-time.Hour) }, []time.Duration{0}, 1},
		"at the far end":  {func(a, b Timer) { time.Sleep(ms); a.Reset(never) }, nil, 0},
		"brought forward": {func(a, b Timer) { a.Reset(9 * ms); a.Reset(8 * ms) }, []time.Duration{8 * ms}, 1},
		"slightly later":  {func(a, b Timer) { a.Reset(8 * ms); a.Reset(9 * ms) }, []time.Duration{9 * ms}, 2},
		"stopped":         {func(a, b Timer) { a.Reset(ms); a.Stop(); b.Reset(9 * ms) }, []time.Duration{9 * ms}, 1},
		"used again":      {func(a, b Timer) { a.Reset(ms); time.Sleep(2 * ms); a.Reset(ms) }, []time.Duration{ms, 3 * ms}, 2},
		"postponed by heartbeats": {func(a, b Timer) {
			for range 10 {
				a.Reset(270 * ms)
				time.Sleep(100 * ms)
			}
		}, []time.Duration{1170 * ms}, 1},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			began, alarm := time.Now(), &virtualAlarm{Timer: time.NewTimer(time.Hour)}
			s := newDeadlines(alarm, func() time.Duration { return time.Since(began) })
			var expired []time.Duration
			record := func() { expired = append(expired, time.Since(began)) }
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var running sync.WaitGroup
			running.Go(func() { s.Run(ctx) })
			tt.use(s.NewTimer(record), s.NewTimer(record))
			running.Wait()
			wakeUps := alarm.rings - 1 // the last one ended Run
			if !slices.Equal(expired, tt.expired) || wakeUps != tt.wakeUps {
				t.Errorf("%s: expired at %v with %d wake-ups, want %v with %d", name, expired, wakeUps, tt.expired, tt.wakeUps)
			}
		})
	}
}
