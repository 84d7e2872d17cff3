package grouprunner

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file is the groups' part of a restart in place, in the process that follows.

const resumePoll = 5 * time.Millisecond

// A predecessor is the process whose addresses this one has found answering.
type predecessor struct {
	inplace.Note
	carrier *inplace.Carrier
	// kept is set if this process has taken the addresses over in time, and over when none of them is carried any
	// more. gone is set when those that no group lists have left the kernel too.
	kept, over, gone atomic.Bool
	// settled is set when AwaitSuccessors has returned.
	settled atomic.Bool
}

// Continue makes the set take over from the process that has left a note. The kernel must carry its addresses.
func (s *Set) Continue(n inplace.Note) *cluster.Predecessor {
	carrier := inplace.NewCarrier(s.kernel.Carrier(), n.Until)
	s.restart.before = &predecessor{Note: n, carrier: carrier}
	s.restart.announces.Store(true)
	s.restart.raises.Store(true)
	leases := make(map[string]group.Carried)
	for id, t := range n.Tenures {
		leases[id] = group.Carried{Term: t.Term, Until: t.LeaseEnd, End: carrier.End}
	}
	return &cluster.Predecessor{Run: n.Run, Leases: leases}
}

// inheritCarried prepares a set that continues another, before any of its loops runs.
func (s *Set) inheritCarried() {
	if s.restart.before == nil {
		return
	}
	s.kernel.InheritCarried()
	// An empty report would end the wait of a member that wants to stop.
	report, _ := health.NodeReport{Restarting: true}.Encode(1)
	s.Node.SetHealth(report)
}

// awaitsElection reports whether a group's loop must not run yet. A starting node replays old states, by
// which a loop would remove carried addresses. A leader has applied its log.
func (s *Set) awaitsElection(id string) bool {
	p, g := s.restart.before, s.Node.Group(id)
	if p == nil || p.over.Load() || g == nil {
		return false
	}
	_, carried := p.Tenures[id]
	standing := g.Status()
	knowsMembers := id == state.DefaultGroup || standing.LeaseUntil != 0
	return !carried || !standing.Leading || !knowsMembers
}

// continueTenure gives a loop that is about to run the ownership of the last process.
func (s *Set) continueTenure(t *Runner) {
	p := s.restart.before
	if p == nil || !p.carrier.Runs(boottime.Now()) {
		return
	}
	if tenure, carried := p.Tenures[t.ID]; carried {
		t.continued.Store(true)
		t.Owner.Continue(owner.Carried{Term: tenure.Term, FirstTerm: tenure.FirstTerm, Pinned: tenure.Pinned, Until: p.Until})
	}
}

// holdsCarried reports whether an address may answer, or be in the kernel, that no loop knows of.
func (s *Set) holdsCarried() bool { return s.restart.before != nil && !s.restart.before.gone.Load() }

// entryFor returns the history entry of a move. A takeover from the last process is none.
func (s *Set) entryFor(t *Runner, m state.Move) *state.Move {
	self, p := s.Node.Self().Name, s.restart.before
	// Resume sets kept before it ends the carrier.
	if t.continued.Swap(false) && m.To == self && (p.carrier.Runs(boottime.Now()) || p.kept.Load()) {
		return &state.Move{Group: m.Group, Term: m.Term, From: self, Loss: true, Reason: cause.Restart.Text() + self + " kept the addresses while its daemon restarted"}
	}
	return &m
}

// Resume returns when each carried address is under a lease of this process, or silent. inTime is false if the carried
// lease has run out first, so that another node may have owned.
func (s *Set) Resume(ctx context.Context) (inTime bool) {
	p := s.restart.before
	for p.carrier.Runs(boottime.Now()) && !s.allCarried(hasDecided) && wait.Sleep(ctx, resumePoll) == nil {
		s.Inputs.Notify() // for awaitsElection
	}
	inTime = boottime.Now() < p.Until
	p.kept.Store(p.carrier.Runs(boottime.Now()))
	p.carrier.End()
	listed := make(map[netip.Addr]bool)
	for _, t := range s.All() {
		view := t.Owner.View()
		if !view.Owning {
			t.continued.Store(false)
		}
		for _, a := range view.Addresses {
			listed[a.Addr()] = true
		}
	}
	p.over.Store(true)
	s.SetRestart(true, false)
	s.Inputs.Notify()
	ctx, cancel := context.WithTimeout(ctx, inplace.Patience)
	defer cancel()
	if err := s.kernel.RemoveCarried(ctx, listed); err != nil { // they are silent, and the Keeper goes on trying
		s.log.Error("cannot remove an address that the last process has left", "error", err)
	}
	p.gone.Store(true)
	return inTime
}

// AwaitChecks returns when the checks of the carried groups have results, a group has left, or the carried lease has ended.
func (s *Set) AwaitChecks(ctx context.Context) {
	owns := func(t *Runner, _ inplace.Tenure) bool { return t.Owner.View().Owning }
	isReady := func(t *Runner, _ inplace.Tenure) bool { return t.Report().Ready }
	for boottime.Now() < s.restart.before.Until && s.allCarried(owns) && !s.allCarried(isReady) && wait.Sleep(ctx, resumePoll) == nil {
	}
}

// AwaitSuccessors returns when this node could hand over as well as before the restart, or the carried lease has ended.
func (s *Set) AwaitSuccessors(ctx context.Context) {
	p := s.restart.before
	for boottime.Now() < p.Until && !s.allCarried(s.couldHandOver) && wait.Sleep(ctx, resumePoll) == nil {
	}
	p.settled.Store(true)
	s.SetRestart(false, false)
}

// Resuming reports whether this process continues another, and may not know its successors yet.
func (s *Set) Resuming() bool { return s.restart.before != nil && !s.restart.before.settled.Load() }

func (s *Set) allCarried(holds func(*Runner, inplace.Tenure) bool) bool {
	for id, tenure := range s.restart.before.Tenures {
		if t := s.running(id); t == nil || !holds(t, tenure) {
			return false
		}
	}
	return true
}

// hasDecided reports whether a loop has its addresses up, or has given them up.
func hasDecided(t *Runner, _ inplace.Tenure) bool {
	view := t.Owner.View()
	return view.Announced || view.LastIteration != 0 && !view.Holds(boottime.Now())
}

func (s *Set) couldHandOver(t *Runner, before inplace.Tenure) bool {
	view := t.Owner.View()
	if !view.Owning || !before.HasSuccessor {
		return true
	}
	for _, m := range s.Members() {
		if m.Reported < view.Since { // the policy trusts no report from before the election
			return false
		}
	}
	return view.Successor.Exists && t.Report().Ready
}
