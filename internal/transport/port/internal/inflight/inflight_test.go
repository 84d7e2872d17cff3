package inflight

import (
	"testing"
	"time"
)

const ms, segment = time.Millisecond, 1200

// transfer sends size bytes through a link with an endless queue, in simulated time. It returns
// when the last byte was acknowledged, and the longest wait in the queue.
func transfer(size, bytesPerSecond int, roundTrip time.Duration) (took, queued time.Duration) {
	var l Limit
	var now, linkFree time.Duration
	var acks []time.Duration // one for each segment
	for acked := 0; len(acks)*segment < size; {
		for acked < len(acks) && acks[acked] <= now {
			acked++
		}
		now += l.refill(reading{time.Unix(0, 0).Add(now), uint64(acked * segment), (len(acks) - acked) * segment, segment, roundTrip})
		for ; l.room > 0; l.room -= segment {
			linkFree = max(linkFree, now) + segment*time.Second/time.Duration(bytesPerSecond)
			queued = max(queued, linkFree-now)
			acks = append(acks, linkFree+roundTrip)
		}
	}
	return acks[len(acks)-1], queued
}

func TestQueueStaysShortAndLinkBusy(t *testing.T) {
	const size = 2 << 20
	for _, mbit := range []int{1, 4, 20, 1000} {
		for _, roundTrip := range []time.Duration{ms / 10, 5 * ms, 20 * ms, 100 * ms} {
			rate := mbit * 1e6 / 8
			sending := func(bytes time.Duration) time.Duration { return bytes * time.Second / time.Duration(rate) }
			took, queued := transfer(size, rate, roundTrip)
			if most := sending(12*segment) + roundTrip + 10*ms; queued > most {
				t.Errorf("%d Mbit/s, round trip %v: a heartbeat would wait for %v, want at most %v", mbit, roundTrip, queued, most)
			}
			if most := sending(size) + 15*max(roundTrip, ms); took > most {
				t.Errorf("%d Mbit/s, round trip %v: the transfer took %v, want at most %v", mbit, roundTrip, took, most)
			}
		}
	}
}

func TestPollingSlowsDownForADeadPeer(t *testing.T) {
	l := Limit{progress: time.Unix(0, 0)}
	for silent, want := range map[time.Duration]time.Duration{0: ms, 80 * ms: 10 * ms, time.Hour: 100 * ms} {
		if got := l.refill(reading{at: l.progress.Add(silent), queued: 10 * segment, segment: segment}); got != want || l.room != 0 {
			t.Errorf("after %v: pause %v and room for %d bytes, want %v and none", silent, got, l.room, want)
		}
	}
}
