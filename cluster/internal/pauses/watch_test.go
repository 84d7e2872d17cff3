package pauses

import (
	"testing"
	"time"
)

// A member that wakes up asks for a reading, so its answer can overtake its first heartbeat.
func TestPauseIsConfirmedInEitherOrderOfReadingAndHeartbeat(t *testing.T) {
	const pace, silent = 100 * time.Millisecond, 1500 * time.Millisecond
	for name, c := range map[string]struct{ paused, readingFirst bool }{
		"pause, heartbeat first":  {paused: true},
		"pause, reading first":    {paused: true, readingFirst: true},
		"outage, heartbeat first": {},
		"outage, reading first":   {readingFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			now, stalled := time.Minute, time.Duration(0)
			w := Watch{peers: make(map[string]*heardPeer), own: runTime{now: func() time.Duration { return now }}}
			read := func() bool {
				silence, _ := w.takeSilence("n2")
				return w.judge("n2", silence, reading{Boot: "boot", Ran: now - stalled, sent: now, received: now})
			}
			w.Met("n2", "boot")
			for range 10 {
				now += pace
				w.record("n2", "n1", "n1", now, pace)
			}
			read()

			if now += silent; c.paused {
				stalled = silent
			}
			if c.readingFirst {
				read()
			}
			w.record("n2", "n1", "n1", now, pace)
			if got := read(); got != c.paused {
				t.Errorf("the silence counts as a pause: %t, want %t", got, c.paused)
			}
		})
	}
}
