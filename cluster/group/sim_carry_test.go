package group

import (
	"testing"
	"time"
)

// A simNote is what a process that restarts in place leaves to the next one.
type simNote struct {
	boot, group string
	lease       Carried
}

// endCarry returns Carried.End of a process.
func (p *simProc) endCarry(group string) func() {
	if p.host.without == carryEnds {
		return func() {}
	}
	return func() { p.act(func() { p.host.kernel(group, func(g *simGate) { g.carried = 0 }) }) }
}

// takeNote lets a new process continue the last one, if the kernel still has that one's lease.
func (p *simProc) takeNote() {
	h, note := p.host, p.host.note
	if h.note = nil; note == nil {
		return
	}
	h.kernel(note.group, func(g *simGate) {
		if g.carried == note.lease.Until && g.carried > h.now() {
			g.deadline, p.boot, p.before = 0, note.boot, note
		}
	})
}

// takeLease returns Options.Carried.
func (p *simProc) takeLease(group string) *Carried {
	if p.before == nil || p.before.group != group || p.before.lease.Term == 0 {
		return nil
	}
	lease := p.before.lease
	lease.End, p.before.lease = p.endCarry(group), Carried{}
	return &lease
}

// restartInPlace has the leader carry its lease to its next process. Unlike the daemon, it asks for no longer
// timeout and waits for no member, and the next process keeps the carried lease after its election.
func (s *sim) restartInPlace(other *simHost) {
	h := s.leader()
	if h == nil || s.o.raw {
		s.restart(other)
		return
	}
	if s.rng.IntN(2) == 0 { // that voter may campaign, and only the leader's vote is missing
		o := s.hosts[s.rng.IntN(len(s.hosts))]
		s.note("cut %s from %s", h.name, o.name)
		s.alter(h, o, 2*s.hb, func(l *simLink) { l.cut(false) })
		s.advance(2*s.hb - time.Millisecond)
	}
	p, group := h.proc, s.about
	if p == nil || p.seat(group) == nil || h.waits(false) != nil {
		return
	}
	lease, ok := p.seat(group).group.Carry(0, p.endCarry(group))
	if !ok {
		return
	}
	s.note("%s carries %s of term %d for %v", h.name, group, lease.Term, lease.Until-h.now())
	h.kernel(group, func(g *simGate) { g.carried = lease.Until })
	h.note = &simNote{p.boot, group, lease}
	if s.rng.IntN(4) == 0 {
		s.transfer(h)
	}
	if s.advance(s.span(0.2)); h.proc != p {
		return
	}
	h.kill()
	s.advance(s.span(1))
	s.note("start %s", h.name)
	if h.boot().before != nil {
		s.stats.kinds["continued"]++
	}
	s.advance(s.span(0.5))
	[]func(*simHost){s.transfer, s.heartbeat, s.restart, s.cutLinks}[s.rng.IntN(4)](other)
}

func TestSimulationOfRestartsInPlaceKeepsOneOwner(t *testing.T) {
	o := simOptions{seed: simSeed(t), nodes: 3, faults: 100, often: "in-place", hb: 300 * time.Millisecond}
	if got := simulate(t, o); got.kinds["continued"] < o.faults/20 {
		t.Errorf("hardly any process has continued a lease: %v", got)
	}
}

func TestSimulationFindsACarriedLeaseThatDoesNotEnd(t *testing.T) {
	o := simOptions{seed: simSeed(t), nodes: 3, faults: 100, often: "in-place", hb: 300 * time.Millisecond, without: carryEnds}
	if got := simulate(t, o); got.overlaps == 0 {
		t.Errorf("no overlap was found: %v", got)
	}
}
