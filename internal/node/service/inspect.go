package service

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpport"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// The queues are read every lookIdle, and every lookClosely while a connection waits in one. Each
	// connsPerLook connections add as much again, because listing them takes time.
	lookIdle, lookClosely = time.Second, 250 * time.Millisecond
	connsPerLook          = 20000
	// processesEvery is at every how many idle looks the processes are read.
	processesEvery = 4
)

// Sockets lists this machine's TCP sockets: a *tcpport.Diag.
type Sockets interface {
	Listeners() ([]tcpport.Listener, error)
	Conns(ports []uint16) (tcpport.Conns, error)
	Close()
}

// An inspector watches the sockets and processes of the services, which costs far less than asking systemd.
type inspector struct {
	*Tracker
	looks int
	// planned is the pause before the present look.
	planned time.Duration
	signs   map[string]signs // by service
}

// signs are the signs that a service is alive. A change is a reason to ask systemd.
type signs struct{ listens, hasProcesses bool }

func (t *Tracker) inspect(ctx context.Context) {
	defer t.Sockets.Close()
	in := inspector{Tracker: t, planned: lookIdle, signs: make(map[string]signs)}
	for failed := false; wait.Sleep(ctx, wait.UntilAligned(in.planned)) == nil; in.looks++ {
		err := in.lookAtAll(ctx)
		if err != nil && !failed {
			t.Log.Warn("cannot list the sockets; a service that hangs is not noticed", "error", err)
		}
		failed = err != nil
	}
}

func (in *inspector) lookAtAll(ctx context.Context) error {
	listeners, err := in.Sockets.Listeners()
	const rootCgroup = 1
	in.unattributed.Store(len(listeners) > 0 && !slices.ContainsFunc(listeners, func(l tcpport.Listener) bool { return l.Cgroup > rootCgroup }))
	next := lookIdle
	var ports []Port
	for _, s := range in.copies() {
		own := slices.DeleteFunc(slices.Clone(listeners), func(l tcpport.Listener) bool {
			return !slices.ContainsFunc(s.answer.Cgroups, func(c Cgroup) bool { return c.ID == l.Cgroup })
		})
		l, failure := in.look(s, own)
		if failure != nil {
			l, err = look{}, failure
		}
		in.step(ctx, s, l)
		if l.suspicious() {
			next = lookClosely * time.Duration(1+len(l.conns)/connsPerLook)
		}
		ports = append(ports, in.ports.of(s.shown.Name, own)...)
	}
	if in.ports.set(append(ports, in.ports.of("", named(listeners, in.File.Config()))...)) {
		in.Changed.Notify()
	}
	in.planned = next
	return err
}

// look observes one service, and looks closely only if it must.
func (in *inspector) look(s tracked, listeners []tcpport.Listener) (l look, err error) {
	l.queued = make(map[uint16]int)
	var ports []uint16
	for _, one := range listeners {
		ports = append(ports, one.Addr.Port())
		if ip := one.Addr.Addr(); one.Queued > 0 && (ip.IsUnspecified() || in.IsVirtual(ip)) {
			l.queued[one.Addr.Port()] += one.Queued
		}
	}
	name := s.shown.Name
	now := signs{len(listeners) > 0, in.signs[name].hasProcesses}
	if in.looks%processesEvery == 0 || s.stall.last.suspicious() {
		now.hasProcesses, l.allStopped = in.processes(s.answer.Cgroups)
	}
	if now != in.signs[name] {
		in.signs[name] = now
		in.update(name, func(s *tracked) { s.askBy(time.Now()) })
	}
	if !s.runs() {
		return look{}, nil
	}
	if l.stuckSince(s.stall.last) {
		l.someStopped = slices.Contains(slices.Collect(in.Manager.Stopped(s.answer.Cgroups)), true)
		l.conns, err = in.Sockets.Conns(ports)
	}
	return l, err
}

func (in *inspector) processes(cgroups []Cgroup) (exist, allStopped bool) {
	for stopped := range in.Manager.Stopped(cgroups) {
		if !stopped {
			return true, false
		}
		exist = true
	}
	return exist, exist
}

func (in *inspector) step(ctx context.Context, s tracked, l look) {
	if !l.suspicious() && !s.stall.last.suspicious() {
		return
	}
	next := s.stall.step(l, in.planned)
	if next.hung && !s.stall.hung && !l.someStopped && in.reloads(ctx, s.shown.Name) {
		next.hung, next.silent = false, 0
	}
	in.update(s.shown.Name, func(now *tracked) {
		if now.marker.Equal(s.marker) {
			now.stall = next
		}
	})
}

// reloads reports whether a service is reading its configuration. Some servers do nothing else meanwhile.
func (in *inspector) reloads(ctx context.Context, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	u, err := in.Manager.Show(ctx, name)
	return err == nil && u.reloading()
}
