package group

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
)

// A simSeat is one life of a host's daemon in one group. It is also the sink of its lease,
// and, through its gate, the one that stores deadlines, as the daemon's owner loop and
// vip.Gate do.
type simSeat struct {
	proc    *simProc
	id      string // of the group
	record  state.GroupRecord
	trans   *simTransport
	group   *Group // nil if raw
	raft    *raft.Raft
	changed *Broadcast
	wake    chan struct{}
	moves   chan simMove
	// kept puts the group's addresses up and down; nil where they are always there.
	kept *simKeeper
	// follows is the version of the list that the owner acts on.
	follows atomic.Uint64
	// slow is how long the owner's next turn takes between the lease and the list.
	slow  atomic.Int64
	stop  context.CancelFunc
	ended chan error

	mu       sync.Mutex // guards the gate
	open     bool
	term     uint64
	deadline time.Duration
}

func newSimSeat(p *simProc, id string) *simSeat {
	s := &simSeat{
		proc: p, id: id, changed: NewBroadcast(), wake: make(chan struct{}, 1), moves: make(chan simMove), ended: make(chan error, 1),
	}
	s.trans = &simTransport{seat: s, consumer: make(chan raft.RPC)}
	return s
}

type simMove struct {
	to    string
	unset bool // the gate is left to Transfer's revocation
	done  chan error
}

// Renew implements LeaseSink, as the daemon does.
func (s *simSeat) Renew(term uint64, until time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || s.term != term {
		Signal(s.wake)
		return
	}
	if until > s.deadline {
		s.store(until)
	}
}

// Revoke implements LeaseSink.
func (s *simSeat) Revoke(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open && s.term <= term {
		s.open = false
		s.store(0)
	}
	Signal(s.wake)
}

func (s *simSeat) store(d time.Duration) {
	s.deadline = d
	s.proc.act(func() { s.proc.host.setDeadline(s.id, d) })
}

func (s *simSeat) openGate(term uint64) {
	s.mu.Lock()
	if term < s.term || s.open && term == s.term {
		s.mu.Unlock()
		return
	}
	s.store(0)
	s.open, s.term = true, term
	s.mu.Unlock()
	s.group.RefreshLease()
}

func (s *simSeat) shutGate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open {
		s.open = false
		s.store(0)
	}
}

func (s *simSeat) openIn(term uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open && s.term == term
}

// own is the owner loop.
func (s *simSeat) own(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil && s.proc.awake() {
		changed, cluster := s.changed.Wait(), s.proc.changed.Wait()
		timer.Reset(s.turn())
		select {
		case <-ctx.Done():
		case m := <-s.moves:
			if !s.proc.awake() {
				m.done <- errDead
				return
			}
			if !m.unset {
				s.shutGate()
			}
			// What it says is not heeded: the hand-over has to be safe whatever is prepared.
			_ = s.group.Prepare(ctx, m.to)
			m.done <- s.group.Transfer(ctx, m.to, "simulation", false)
		case <-changed:
		case <-cluster:
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// turn looks at the lease, and then at the list, as internal/owner does: who leads has
// applied the newest list. It returns when to look again.
func (s *simSeat) turn() (next time.Duration) {
	var list []netip.Addr
	var version uint64
	without := s.proc.host.without
	if without == listAfterLease {
		list, version = s.list()
		s.dawdle()
	}
	status := s.group.Status()
	if without != listAfterLease {
		s.dawdle()
		list, version = s.list()
	}
	next = time.Second
	left := status.LeaseUntil - s.proc.host.now()
	owns := status.Leading && left > 0
	if owns && !s.openIn(status.Term) && without != straysFirst && len(s.kept.strays(list)) > 0 {
		owns, next = false, time.Millisecond
	}
	if owns {
		s.openGate(status.Term)
		next = min(next, left+time.Millisecond)
	} else {
		s.shutGate()
	}
	s.kept.set(owns, list)
	s.follows.Store(version)
	return next
}

func (s *simSeat) dawdle() {
	if d := s.slow.Swap(0); d > 0 {
		time.Sleep(time.Duration(d))
		return
	}
	s.proc.dawdle()
}

// list is what the group may own, by its own log, and the version that this is from.
func (s *simSeat) list() ([]netip.Addr, uint64) {
	if s.kept == nil {
		return nil, 0
	}
	known := s.proc.known()
	instances, version := known.ListOf(s.id), known.Version
	if own := s.group.State(); s.id != state.DefaultGroup && s.proc.host.without != listInOwnLog {
		instances, version = own.Instances, own.ListVersion
	}
	var list []netip.Addr
	for _, in := range instances {
		for _, a := range in.Addresses {
			list = append(list, a.Prefix.Addr())
		}
	}
	return list, version
}

// move asks for a hand-over.
func (s *simSeat) move(to, address string, unset bool) {
	if s.group == nil {
		go func() {
			if s.proc.awake() {
				s.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(address))
			}
		}()
		return
	}
	m := simMove{to, unset, make(chan error, 1)}
	go func() {
		select {
		case s.moves <- m:
		case <-s.proc.dead:
		case <-time.After(time.Second):
		}
	}()
}

// A simKeeper has a group's addresses put on the kernel and taken off it, some time after it
// was told, as vip.Holding does. A nil one has nothing to do.
type simKeeper struct {
	seat *simSeat
	wake chan struct{}

	mu      sync.Mutex
	own     bool
	list    []netip.Addr
	applied bool
}

func (k *simKeeper) set(own bool, list []netip.Addr) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if own == k.own && slices.Equal(list, k.list) && k.applied {
		return
	}
	k.own, k.list, k.applied = own, list, false
	Signal(k.wake)
}

func (k *simKeeper) run(ctx context.Context) {
	for {
		select {
		case <-k.wake:
		case <-ctx.Done():
			return
		}
		k.seat.proc.linger()
		k.seat.proc.waitHung(kernelHangs)
		if !k.seat.proc.awake() {
			return
		}
		k.mu.Lock()
		var up []netip.Addr
		if k.own {
			up = k.list
		}
		k.applied = true
		k.seat.proc.act(func() { k.seat.proc.host.kernel(k.seat.id, func(g *simGate) { g.vips = up }) })
		k.mu.Unlock()
	}
}

// strays are the addresses beneath the group's gate that are not on a list.
func (k *simKeeper) strays(list []netip.Addr) (out []netip.Addr) {
	if k == nil {
		return nil
	}
	k.seat.proc.host.kernel(k.seat.id, func(g *simGate) {
		for _, ip := range g.vips {
			if !slices.Contains(list, ip) {
				out = append(out, ip)
			}
		}
	})
	return out
}

// released tells whether none of these addresses is here, and none will be: the owner acts
// on a list of the version (daemon.released).
func (s *simSeat) released(version uint64, ips []netip.Addr) bool {
	if s.follows.Load() < version {
		return false
	}
	s.kept.mu.Lock()
	listed, applied := s.kept.list, s.kept.applied
	s.kept.mu.Unlock()
	here := append(s.kept.strays(nil), listed...)
	return applied && !slices.ContainsFunc(here, func(ip netip.Addr) bool { return slices.Contains(ips, ip) })
}
