package service

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

var (
	waiting = tcpport.Conn{Port: 80, Unread: true}
	idle    = tcpport.Conn{Port: 80, Accepted: true}
	ignored = tcpport.Conn{Port: 80, Accepted: true, Unread: true}
)

func queue(length uint64, conns tcpport.Conns) look {
	return look{queued: map[uint16]int{80: int(length)}, conns: conns}
}

func TestHangIsToldFromOverload(t *testing.T) {
	for name, tt := range map[string]struct {
		at   func(i uint64) look // the look with that number
		hung time.Duration       // 0 for never
		full bool
	}{
		"stopped, with idle connections": {func(uint64) look {
			l := queue(1, tcpport.Conns{1: waiting, 2: idle})
			l.someStopped = true
			return l
		}, stoppedAfter, false},
		"stopped, without a client":        {func(uint64) look { return look{someStopped: true, allStopped: true} }, stoppedAfter, false},
		"only the master process stopped":  {func(uint64) look { return look{someStopped: true} }, 0, false},
		"deadlocked, without a connection": {func(uint64) look { return queue(1, tcpport.Conns{1: waiting}) }, hungAfter, false},
		"deadlocked, with unread requests": {func(uint64) look { return queue(1, tcpport.Conns{1: waiting, 2: ignored, 3: idle}) }, hungAfter, false},
		"deadlocked, and clients reset":    {func(i uint64) look { return queue(1+i, tcpport.Conns{i: waiting}) }, hungAfter, false},
		"at maxconn, with idle sessions":   {func(uint64) look { return queue(1, tcpport.Conns{1: waiting, 2: idle, 3: idle, 4: ignored}) }, 0, true},
		"at maxconn, with a slow upload": {func(i uint64) look {
			return queue(1, tcpport.Conns{1: waiting, 2: {Port: 80, Accepted: true, Unread: true, Handled: i / 4}})
		}, 0, true},
		"at maxconn, by another port":          {func(uint64) look { return queue(1, tcpport.Conns{1: waiting, 2: {Port: 443, Accepted: true}}) }, 0, true},
		"overloaded, with a growing queue":     {func(i uint64) look { return queue(1+i, tcpport.Conns{i: ignored}) }, 0, false},
		"one short connection in each second":  {func(i uint64) look { return queue(2, tcpport.Conns{i / 4: waiting, i/4 + 1: waiting}) }, 0, false},
		"works off connections that are reset": {func(i uint64) look { return queue(100-i/4, tcpport.Conns{}) }, 0, false},
	} {
		var s stall
		var hung time.Duration
		for i := range uint64(40) {
			if s = s.step(tt.at(i), lookClosely); s.hung && hung == 0 {
				hung = time.Duration(i) * lookClosely
			}
		}
		if hung != tt.hung || s.full() != tt.full {
			t.Errorf("%s: hung after %v, full %t; want %v and %t", name, hung, s.full(), tt.hung, tt.full)
		}
	}
}

func TestHangLastsUntilTheServiceAccepts(t *testing.T) {
	s := stall{hung: true, last: queue(2, tcpport.Conns{1: waiting, 2: waiting, 3: ignored, 4: idle})}
	// The move resets the connections, which stay in the queue.
	if s = s.step(queue(2, tcpport.Conns{4: idle}), lookClosely); !s.hung {
		t.Error("the reset of its connections has ended the hang")
	}
	if s = s.step(queue(1, nil), lookClosely); s.hung {
		t.Error("the service accepts, and still counts as hung")
	}
}
