package service

import (
	"slices"
	"time"
)

// A service hangs only if its processes are stopped, which is a fact. A queue that does not shrink is a guess:
// a busy server has one too. That is only reported.

const (
	// hungAfter is how long the processes must stay stopped. They have stopped up to a second before that is first seen.
	hungAfter = 1500 * time.Millisecond
	// fullAfter is how long a queue must not shrink to be reported.
	fullAfter = 3 * time.Second
)

// A look is one observation of a service.
type look struct {
	// queued has the length of each queue for the virtual addresses that is not empty, by port.
	queued map[uint16]int
	// processes are nil unless the youngest is stopped.
	processes []Process
}

// stopped reports whether no process can serve. A master that still runs may accept connections itself, so it is
// left out only while a client waits.
func (l look) stopped() bool {
	for _, p := range l.processes {
		onlySupervises := len(l.queued) > 0 && slices.ContainsFunc(l.processes, p.hasWorker)
		if !p.Stopped && !onlySupervises {
			return false
		}
	}
	return len(l.processes) > 0
}

// ticks returns the processor time of the stopped processes. It grows under strace, which stops them at each system call.
func (l look) ticks() (sum uint) {
	for _, p := range l.processes {
		if p.Stopped {
			sum += p.Ticks
		}
	}
	return sum
}

func (l look) suspicious() bool { return len(l.queued) > 0 || l.stopped() }

// A stall is the state of the search for a hang. The zero value is a service that works.
//
// The field stopped gives the state:
//
//	working   stopped is 0.
//	suspect   stopped is below hungAfter.
//	hung      stopped has reached hungAfter.
//
// step adds the planned pause to stopped if this look and the last are both stopped, no queue has shrunk,
// and the stopped processes have used no processor time. Any other look returns the state to working.
//
// Invariants:
//   - stopped is 0 unless the last look is stopped.
//   - blocked has only ports with a queue in the last look.
//   - hung and full exclude each other.
type stall struct {
	last look
	// blocked is for how long each port's queue has not shrunk, and stopped for how long no process could serve.
	blocked map[uint16]time.Duration
	stopped time.Duration
}

// step takes the next look. planned is the pause that was planned before it. The real one does not count,
// because the service cannot work while the whole machine is paused.
func (s stall) step(l look, planned time.Duration) stall {
	next := stall{last: l, blocked: make(map[uint16]time.Duration)}
	for port, before := range s.last.queued {
		if l.queued[port] >= before {
			next.blocked[port] = s.blocked[port] + planned
		}
	}
	worked := len(next.blocked) < len(s.last.queued) || l.ticks() != s.last.ticks()
	if s.last.stopped() && l.stopped() && !worked {
		next.stopped = s.stopped + planned
	}
	return next
}

func (s stall) hung() bool { return s.stopped >= hungAfter }

// full reports whether a queue has not shrunk for long, although the service does not hang.
func (s stall) full() bool {
	for _, blocked := range s.blocked {
		if blocked >= fullAfter {
			return !s.hung()
		}
	}
	return false
}
