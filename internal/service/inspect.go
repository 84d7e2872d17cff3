package service

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpport"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// A service is looked at every lookIdle, and every lookClosely while it is stopped or a connection waits for it.
	lookIdle, lookClosely = time.Second, 250 * time.Millisecond
	// standbyEvery is at every how many idle looks a standby reads the processes.
	standbyEvery = 4
)

// Sockets lists this machine's listening TCP sockets: a *tcpport.Diag.
type Sockets interface {
	Listeners() ([]tcpport.Listener, error)
	Close()
}

// An inspector watches the sockets and processes of the services, which costs far less than asking systemd.
type inspector struct {
	*Tracker
	looks int
	// planned is the pause before the present look.
	planned time.Duration
	signs   map[string]signs // the key is a service's name
}

// signs are the signs that a service is alive. A change is a reason to ask systemd.
type signs struct{ listens, hasProcesses bool }

func (t *Tracker) inspect(ctx context.Context) {
	defer t.Sockets.Close()
	in := inspector{Tracker: t, planned: lookIdle, signs: make(map[string]signs)}
	for failed := false; wait.Sleep(ctx, wait.UntilAligned(in.planned)) == nil; in.looks++ {
		err := in.lookAtAll()
		if err != nil && !failed {
			t.Log.Warn("cannot list the sockets; the services' ports and queues are unknown", "error", err)
		}
		failed = err != nil
	}
}

func (in *inspector) lookAtAll() error {
	listeners, err := in.Sockets.Listeners()
	const rootCgroup = 1
	in.unattributed.Store(len(listeners) > 0 && !slices.ContainsFunc(listeners, func(l tcpport.Listener) bool { return l.Cgroup > rootCgroup }))
	next := lookIdle
	var ports []Port
	for _, s := range in.copies() {
		own := s.answer.own(listeners)
		l := in.look(s, own)
		in.step(s, l)
		if l.suspicious() {
			next = lookClosely
		}
		ports = append(ports, in.ports.of(s.shown.Name, own)...)
	}
	if in.ports.set(append(ports, in.ports.of("", named(listeners, in.File.Config()))...)) {
		in.Changed.Notify()
	}
	in.planned = next
	return err
}

// look observes one service.
func (in *inspector) look(s tracked, listeners []tcpport.Listener) look {
	l := look{queued: make(map[uint16]int)}
	for _, one := range listeners {
		if ip := one.Addr.Addr(); one.Queued > 0 && (ip.IsUnspecified() || in.IsVirtual(ip)) {
			l.queued[one.Addr.Port()] += one.Queued
		}
	}
	name := s.shown.Name
	now := signs{len(listeners) > 0, in.signs[name].hasProcesses}
	readsProcesses := in.looks%standbyEvery == 0 || s.stall.last.suspicious() || in.Owning()
	if readsProcesses {
		l.processes, now.hasProcesses = in.processes(s.answer.Cgroups)
	}
	in.notePoll(name, signs{now.listens, now.hasProcesses && readsProcesses})
	if now != in.signs[name] {
		in.signs[name] = now
		in.update(name, func(s *tracked) { s.askBy(time.Now()) })
	}
	if !s.runs() {
		return look{}
	}
	return l
}

// notePoll is cheaper than update, which reads the marker.
func (in *inspector) notePoll(name string, found signs) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if s := in.all[name]; s != nil && !s.marker.IsZero() {
		s.poll(found, time.Now())
	}
}

// processes reads those of a look. The youngest is no master, so the service does not hang while that one runs.
func (in *inspector) processes(cgroups []Cgroup) (all []Process, exist bool) {
	for p := range in.Manager.Processes(cgroups) {
		if all == nil && !p.Stopped {
			return nil, true
		}
		all = append(all, p)
	}
	return all, all != nil
}

func (in *inspector) step(s tracked, l look) {
	if !l.suspicious() && !s.stall.last.suspicious() {
		return
	}
	in.update(s.shown.Name, func(now *tracked) {
		if now.marker.Equal(s.marker) {
			now.stall = s.stall.step(l, in.planned)
		}
	})
}
