package clientpath

const (
	// Loss is reported if lossyLooks of the last keptLooks had at least minLoss percent. A pause or a
	// partition spoils only the looks at its beginning and its end.
	lossyLooks, keptLooks = 4, 6
	minLoss               = 10
)

// A tally counts heartbeat datagrams.
type tally struct{ sent, answered int64 }

func (t tally) percentLost() int { return int(100 * (t.sent - t.answered) / t.sent) }

// lossy allows for one reply that is on its way. Without any reply, the member is down or UDP is blocked.
func (t tally) lossy() bool {
	return t.answered > 0 && t.sent-t.answered > 1 && t.percentLost() >= minLoss
}

// A lossMeter follows the heartbeats to one member. Its methods have no effects.
type lossMeter struct {
	total tally
	looks [keptLooks]tally // the newest first
}

// step takes the totals at a look.
func (m lossMeter) step(sent, answered uint64) lossMeter {
	next := lossMeter{total: tally{int64(sent), int64(answered)}}
	next.looks[0] = tally{next.total.sent - m.total.sent, next.total.answered - m.total.answered}
	copy(next.looks[1:], m.looks[:])
	return next
}

// percent returns a lasting loss, or 0. It is rounded to tens, so that the health report rarely changes.
func (m lossMeter) percent() int {
	var sum tally
	lossy := 0
	for _, t := range m.looks {
		if t.lossy() {
			lossy, sum = lossy+1, tally{sum.sent + t.sent, sum.answered + t.answered}
		}
	}
	if lossy < lossyLooks {
		return 0
	}
	return (sum.percentLost() + 5) / 10 * 10
}
