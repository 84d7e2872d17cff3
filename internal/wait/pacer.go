package wait

import "time"

const (
	// A paced loop sleeps through the last paceRest of each pacePeriod.
	pacePeriod, paceRest = 6 * time.Millisecond, 2 * time.Millisecond
	// shortLoop is how long a loop runs before it is paced.
	shortLoop = 500 * time.Microsecond
)

// A Pacer makes a long loop leave a third of the time to others. At real-time priority on one processor, such
// a loop would otherwise starve the daemon's heartbeats and the machine's services.
//
// The rests are at fixed times of the clock, so that one loop does not fill the rests of another.
// The zero value is ready for use by one goroutine.
type Pacer struct{ began time.Time }

// Rest sleeps if a rest is due. Call it in each turn of the loop.
func (p *Pacer) Rest() {
	now := time.Now()
	if p.began.IsZero() {
		p.began = now
	}
	left := pacePeriod - time.Duration(now.UnixNano())%pacePeriod
	if left <= paceRest && now.Sub(p.began) > shortLoop {
		time.Sleep(left)
	}
}
