package service

import (
	"testing"
	"time"
)

func TestOnlyStoppedProcessesHang(t *testing.T) {
	master, worker := Process{PID: 10, Parent: 1, Name: "nginx"}, Process{PID: 11, Parent: 10, Name: "nginx"}
	helper := Process{PID: 12, Parent: 10, Name: "logger"}
	stopped := func(p Process) Process { p.Stopped = true; return p }
	queue := func(length int, all ...Process) look { return look{map[uint16]int{80: length}, all} }
	idle := func(all ...Process) look { return look{processes: all} }
	for name, tt := range map[string]struct {
		at   func(i int) look // the look with that number
		hung time.Duration    // 0 for never
		full bool
	}{
		"all stopped":                         {func(i int) look { return queue(1+i, stopped(master), stopped(worker)) }, hungAfter, false},
		"all stopped, without a client":       {func(int) look { return idle(stopped(master), stopped(worker)) }, hungAfter, false},
		"the only worker stopped":             {func(int) look { return queue(1, master, stopped(worker)) }, hungAfter, false},
		"a stopped child of a forking server": {func(int) look { return idle(master, stopped(worker)) }, 0, false},
		"the same under load":                 {func(i int) look { return queue(1+i%3, master, stopped(worker)) }, 0, false},
		"only the master stopped":             {func(int) look { return queue(1, stopped(master), worker) }, 0, true},
		"one of two workers stopped":          {func(int) look { return queue(1, master, worker, stopped(worker)) }, 0, true},
		"busy, beside a stopped helper":       {func(int) look { return queue(1, master, stopped(helper)) }, 0, true},
		"busy, full or deadlocked":            {func(i int) look { return queue(1 + i) }, 0, true},
		"works its queue off":                 {func(i int) look { return queue(100 - i/4) }, 0, false},
		"traced":                              {func(i int) look { return idle(Process{Stopped: true, Ticks: uint(i / 2)}) }, 0, false},
	} {
		var s stall
		var hung time.Duration
		for i := range 40 {
			if s = s.step(tt.at(i), lookClosely); s.hung() && hung == 0 {
				hung = time.Duration(i) * lookClosely
			}
			checkStall(t, s)
		}
		if hung != tt.hung || s.full() != tt.full {
			t.Errorf("%s: hung after %v, full %t; want %v and %t", name, hung, s.full(), tt.hung, tt.full)
		}
		if s.step(queue(100), lookClosely).hung() {
			t.Errorf("%s: the service runs again, and still counts as hung", name)
		}
	}
}
