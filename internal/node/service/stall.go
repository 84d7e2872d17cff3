package service

import (
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// This file tells a service that hangs from one that is at its connection limit. Both leave connections in
// the queue, but a move away from the second would cut connections that work.

const (
	// hungAfter is how long a service must do nothing to count as hung, and stoppedAfter how long if a process is
	// stopped. The stall has begun up to a second before it is first seen.
	hungAfter, stoppedAfter = 2 * time.Second, 1500 * time.Millisecond
	// fullAfter is how long a port of a working service must accept nothing to be reported.
	fullAfter = 3 * time.Second
)

// A look is one observation of a service.
type look struct {
	// queued has the length of each queue for the virtual addresses that is not empty, by port.
	queued map[uint16]int
	// conns are the connections to all its ports. They are nil unless the previous look gave a reason to list them.
	conns tcpport.Conns
	// someStopped and allStopped say whether a signal, a debugger or the freezer has stopped its processes.
	someStopped, allStopped bool
}

func (l look) suspicious() bool { return len(l.queued) > 0 || l.allStopped }

// stuckSince reports whether the cheap part of two looks leaves a hang possible.
func (l look) stuckSince(before look) bool {
	for port, n := range before.queued {
		if l.queued[port] >= n {
			return true
		}
	}
	return l.allStopped && before.allStopped
}

// acceptedSince reports whether the service has taken a connection from a port's queue.
func (l look) acceptedSince(before look, port uint16) bool {
	if l.queued[port] < before.queued[port] {
		return true
	}
	if l.conns == nil || before.conns == nil {
		return false
	}
	// Each new connection makes the queue longer, unless another was taken from it. One that its client has reset
	// stays in the queue, but is not listed. The queue is measured before the list, so the numbers can disagree:
	// a connection must also have left.
	arrived, left := 0, false
	for id, c := range l.conns {
		switch old, known := before.conns[id]; {
		case c.Port != port:
		case c.Accepted && !old.Accepted:
			return true
		case !known:
			arrived++
		}
	}
	for id, old := range before.conns {
		_, listed := l.conns[id]
		left = left || old.Port == port && !old.Accepted && !listed
	}
	return left && arrived > l.queued[port]-before.queued[port]
}

// workedSince reports whether the service has accepted, read or written on any connection.
func (l look) workedSince(before look) bool {
	if before.conns == nil {
		return false
	}
	for id, c := range l.conns {
		if old := before.conns[id]; c.Accepted && (!old.Accepted || c.Handled != old.Handled) {
			return true
		}
	}
	return false
}

// mostlyIdle reports whether most accepted connections wait for nothing from the service's side of the socket.
func (l look) mostlyIdle() bool {
	balance := 0
	for _, c := range l.conns {
		if c.Accepted && c.Unread {
			balance--
		} else if c.Accepted {
			balance++
		}
	}
	return balance > 0
}

// A stall is the state of the search for a hang. The zero value is a service that works.
type stall struct {
	last look
	// blocked is for how long each port has accepted nothing, and silent for how long the service has done nothing.
	blocked map[uint16]time.Duration
	silent  time.Duration
	hung    bool
}

// step takes the next look. planned is the pause that was planned before it. The real one does not count,
// because the service cannot work while the whole machine is paused.
func (s stall) step(l look, planned time.Duration) stall {
	next := stall{last: l}
	if !l.stuckSince(s.last) {
		return next
	}
	next.blocked = make(map[uint16]time.Duration)
	for port := range s.last.queued {
		if !l.acceptedSince(s.last, port) {
			next.blocked[port] = s.blocked[port] + planned
		}
	}
	accepts := len(next.blocked) < len(s.last.queued)
	if !accepts && !l.workedSince(s.last) {
		next.silent = s.silent + planned
	}
	stopped := l.someStopped && next.silent >= stoppedAfter
	deadlocked := !l.mostlyIdle() && next.silent >= hungAfter
	next.hung = stopped || deadlocked || s.hung && !accepts
	return next
}

// full reports whether a port has long accepted nothing, although the service does not hang.
func (s stall) full() bool {
	for _, blocked := range s.blocked {
		if blocked >= fullAfter {
			return !s.hung
		}
	}
	return false
}
