package wait

import (
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

const loopTurn = 100 * time.Microsecond

func TestPacedLoopsRestTogether(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		const window = 600 * time.Millisecond
		var mu sync.Mutex
		var loops sync.WaitGroup
		began, busy := time.Now(), make(map[time.Duration]bool)
		for range 5 {
			loops.Go(func() {
				for pace := (Pacer{}); time.Since(began) < window; pace.Rest() {
					mu.Lock()
					busy[time.Since(began)] = true
					mu.Unlock()
					time.Sleep(loopTurn)
				}
			})
			time.Sleep(13 * loopTurn)
		}
		loops.Wait()
		if percent := len(busy) * 100 / int(window/loopTurn); percent < 65 || percent > 68 {
			t.Errorf("a loop worked for %d %% of the time, want two thirds", percent)
		}
	})
}

func TestShortLoopNeverRests(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		began := time.Now()
		for range 100 {
			var pace Pacer
			for range 5 {
				pace.Rest()
				time.Sleep(loopTurn)
			}
		}
		if rested := time.Since(began) - 500*loopTurn; rested != 0 {
			t.Errorf("the loops rested for %v", rested)
		}
	})
}
