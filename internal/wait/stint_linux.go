package wait

import (
	"runtime"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

const (
	// longestStint is how long a loop works before it gives way. A heartbeat waits for about one stint of each busy loop.
	longestStint = 10 * time.Millisecond
	// stintRest is about a round trip on a LAN.
	stintRest = 500 * time.Microsecond
)

// A Stint keeps a busy loop from starving the heartbeats on a machine with one processor. Elsewhere it does nothing.
//
// Go polls the network when no goroutine can run. Otherwise only its monitor thread does, which at real-time priority
// waits 100 ms for its turn. Neither runtime.Gosched nor a short sleep helps while another loop has work.
//
// The zero value is ready for use by one goroutine.
type Stint struct {
	// since is 0 unless the loop's work is being timed.
	since, worked time.Duration
}

// Begin is called when the loop has work again.
func (s *Stint) Begin() {
	s.since = 0
	if _, virtual := boottime.Virtual(); !virtual && runtime.GOMAXPROCS(0) == 1 {
		s.since = boottime.Now()
	}
}

// GiveWay is called between two pieces of work. If the stint is over, it waits until Go has polled the network.
func (s *Stint) GiveWay() {
	if s.since == 0 {
		return
	}
	now := boottime.Now()
	if s.since, s.worked = now, s.worked+now-s.since; s.worked < longestStint {
		return
	}
	alarm, err := NewAlarm()
	if err != nil {
		return // the work must go on without a free descriptor, and the next call tries again
	}
	defer alarm.file.Close()
	// The first poll wakes all loops that have given way. They then rest together, while a heartbeat and its reply pass.
	for range 2 {
		alarm.Set(stintRest)
		alarm.Wait()
	}
	s.since, s.worked = boottime.Now(), 0
}
