// Package inflight keeps a bulk transfer from filling the queue of a slow link.
//
// TCP sends more until a queue overflows, and heartbeats would wait in that queue. Priority cannot
// help where the queue belongs to a router. So a connection may have only as many unacknowledged
// bytes as its peer has acknowledged lately. The queue then drains within that period, whatever
// the speed of the link, and the limit grows about as fast as TCP's slow start.
package inflight

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// small is the size of a write that never waits, such as a vote or a TLS alert.
	small = 512
	// initialSegments are always allowed, like TCP's initial window (RFC 6928).
	initialSegments = 10
	// The period is two round trips and slack, which covers late wake-ups of the writer.
	slack = 10 * time.Millisecond
	// The kernel reports no event for an acknowledgement, so a blocked writer polls.
	minPause, maxPause = time.Millisecond, 100 * time.Millisecond
)

// A reading is the state of a TCP socket at one instant.
type reading struct {
	at time.Time
	// acked counts from the start of the connection. queued bytes are written and not acknowledged.
	acked           uint64
	queued, segment int
	// roundTrip is that of the empty path.
	roundTrip time.Duration
}

// read fails unless fd is an established TCP socket.
func read(fd int) (r reading, ok bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State != unix.BPF_TCP_ESTABLISHED || info.Snd_mss == 0 {
		return r, false
	}
	queued, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQ)
	roundTrip := time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond // Min_rtt starts at its maximum
	return reading{time.Now(), info.Bytes_acked, int(queued), int(info.Snd_mss), roundTrip}, err == nil
}

// A Limit is that of one socket. The zero value is ready for use, by one writer at a time.
type Limit struct {
	room     int       // bytes that may be written before the next reading
	recent   []reading // those of the period, oldest first
	progress time.Time // when there last was room
}

// Take returns how many of want bytes may be written to the socket now. If none may, it returns
// how long to pause.
func (l *Limit) Take(fd, want int) (n int, pause time.Duration) {
	if want <= small {
		return want, 0
	}
	if l.room == 0 {
		r, ok := read(fd)
		if !ok {
			return want, 0 // the write reports a broken connection
		}
		pause = l.refill(r)
	}
	n = min(want, l.room)
	l.room -= n
	return n, pause
}

// refill grants at most initialSegments at a time, so that no large grant outlasts its period.
func (l *Limit) refill(r reading) (pause time.Duration) {
	l.recent = append(l.recent, r)
	for r.at.Sub(l.recent[0].at) > 2*r.roundTrip+slack {
		l.recent = l.recent[1:]
	}
	initial := initialSegments * r.segment
	room := initial + int(r.acked-l.recent[0].acked) - r.queued
	if room < r.segment {
		return min(max(r.at.Sub(l.progress)/8, minPause), maxPause)
	}
	l.room, l.progress = min(room, initial), r.at
	return 0
}
