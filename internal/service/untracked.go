package service

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file finds a service that nobody tracks, that listens on a virtual address on another node, and that has failed
// on this one. A server that binds the address does so without ip_nonlocal_bind. It is only reported: nothing moves.

const (
	// lookEvery is the interval for the kernel's sockets, and askEvery that for systemd, which needs a process.
	lookEvery, askEvery = 5 * time.Second, 15 * time.Second
	// maxBound limits the units in a report, and the questions that other members can cause.
	maxBound = 8
)

// A Bound is a service with a socket on one virtual address.
type Bound struct {
	Service string         `json:"service"`
	Addr    netip.AddrPort `json:"addr"`
}

// Untracked is what a node reports about such services.
type Untracked struct {
	// Bound are those of the node. Failed are those that another node has, or has had, and that have failed on this one.
	Bound  []Bound `json:"bound,omitempty"`
	Failed []Bound `json:"failed,omitempty"`
}

// Untracked returns the part about a group's addresses.
func (t *Tracker) Untracked(group *state.State) (u Untracked) {
	if t == nil {
		return u
	}
	all := t.untracked.Load()
	if all == nil {
		return u
	}
	elsewhere := func(b Bound) bool { return instanceWith(group.Instances, b.Addr.Addr()) == "" }
	return Untracked{slices.DeleteFunc(slices.Clone(all.Bound), elsewhere), slices.DeleteFunc(slices.Clone(all.Failed), elsewhere)}
}

func instanceWith(instances []state.Instance, ip netip.Addr) string {
	for _, in := range instances {
		if slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return a.Prefix.Addr() == ip }) {
			return in.Name
		}
	}
	return ""
}

// unattended keeps one entry for each service that is neither tracked nor started by a hook of this node's file.
func unattended(all []Bound, file *config.Config, cluster *state.State) []Bound {
	if len(all) == 0 || len(file.FIFOs) > 0 {
		return nil
	}
	filed, tracked := file.InstancesFor(cluster.Instances), wanted(file, cluster)
	all = slices.DeleteFunc(all, func(b Bound) bool {
		name := instanceWith(cluster.Instances, b.Addr.Addr())
		hooked := filed[name] != nil && file.HasMasterHook(filed[name])
		return name == "" || hooked || slices.Contains(tracked, b.Service) || !unitName.MatchString(b.Service)
	})
	slices.SortFunc(all, func(a, b Bound) int { return cmp.Or(cmp.Compare(a.Service, b.Service), a.Addr.Compare(b.Addr)) })
	all = slices.CompactFunc(all, func(a, b Bound) bool { return a.Service == b.Service })
	return all[:min(len(all), maxBound)]
}

// An untrackedWatch is the memory of watchUntracked.
type untrackedWatch struct {
	*Tracker
	// units has the service of each cgroup with a socket, or "". A search for one is costly.
	units map[uint64]string
	// answers has systemd's last answer about each service.
	answers map[string]failedAnswer
}

type failedAnswer struct {
	failed bool
	at     time.Time
}

func (t *Tracker) watchUntracked(ctx context.Context) {
	w := untrackedWatch{Tracker: t}
	for last := (Untracked{}); wait.Sleep(ctx, wait.UntilAligned(lookEvery)) == nil; {
		listeners, err := t.Sockets.Listeners()
		if err != nil {
			continue // the last result stands, and the next round tries again
		}
		now := w.look(ctx, listeners, last.Failed)
		if !slices.Equal(now.Bound, last.Bound) || !slices.Equal(now.Failed, last.Failed) {
			t.untracked.Store(&now)
			t.Changed.Notify()
		}
		last = now
	}
}

// look keeps a failure while the unit stays failed, because the other node's server fails too at its next start as a standby.
func (w *untrackedWatch) look(ctx context.Context, listeners []tcpport.Listener, failed []Bound) (now Untracked) {
	file, cluster := w.File.Config(), w.Cluster.LastKnownState()
	expected := unattended(slices.Concat(failed, w.BoundElsewhere()), file, cluster)
	units, listening := make(map[uint64]string), make(map[string]bool)
	for _, l := range listeners {
		isBound := w.IsVirtual(l.Addr.Addr())
		if !isBound && len(expected) == 0 {
			continue
		}
		name, known := units[l.Cgroup]
		if !known {
			name, known = w.units[l.Cgroup]
		}
		if !known {
			name = w.Manager.ServiceOf(l.Cgroup)
		}
		units[l.Cgroup], listening[name] = name, true
		if isBound {
			now.Bound = append(now.Bound, Bound{name, l.Addr})
		}
	}
	now.Bound = unattended(now.Bound, file, cluster)

	answers := make(map[string]failedAnswer)
	for _, b := range expected {
		if listening[b.Service] {
			continue
		}
		a := w.answers[b.Service]
		if time.Since(a.at) >= askEvery {
			u, err := w.Manager.Show(ctx, b.Service)
			a = failedAnswer{err == nil && u.ActiveState == "failed", time.Now()} // without systemd, no unit has failed
		}
		answers[b.Service] = a
		if a.failed {
			now.Failed = append(now.Failed, b)
		}
	}
	w.units, w.answers = units, answers
	return now
}

// ServiceOf implements Manager.
func (Systemd) ServiceOf(cgroup uint64) string {
	for _, c := range cgroupsBelow("/system.slice") {
		if before, _, inService := strings.Cut(c.Dir+"/", ".service/"); c.ID == cgroup && inService {
			return before[strings.LastIndexByte(before, '/')+1:]
		}
	}
	return ""
}

// sharedSockets lets two loops use one Sockets.
type sharedSockets struct {
	mu      sync.Mutex
	sockets Sockets
}

func (s *sharedSockets) Listeners() ([]tcpport.Listener, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sockets.Listeners()
}

func (s *sharedSockets) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets.Close()
}
