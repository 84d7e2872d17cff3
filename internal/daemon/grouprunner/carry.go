package grouprunner

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// This file is the groups' part of a restart in place, in the process that exits. continue.go has that of the next.

// restart is this node's part in a restart in place.
type restart struct {
	// announces and raises are those of inplace.Preparation.
	announces, raises atomic.Bool
	// before is nil unless this process continues another. It is set before any group opens.
	before *predecessor
}

// SetRestart makes this node's report say that it restarts, and ask for the long timeout.
func (s *Set) SetRestart(announces, raises bool) {
	if s.restart.announces.Swap(announces) != announces {
		s.Inputs.Notify()
	}
	if s.restart.raises.Swap(raises) != raises {
		s.Node.ReportNow()
	}
}

// Restarting is for this node's health report.
func (s *Set) Restarting() bool { return s.restart.announces.Load() }

// WantedTimeout is for cluster.Options.WantedHeartbeat.
func (s *Set) WantedTimeout() time.Duration {
	if s.restart.raises.Load() {
		return inplace.Timeout
	}
	return 0
}

func (s *Set) owned() []*Runner {
	return slices.DeleteFunc(slices.Clone(s.All()), func(t *Runner) bool { return !t.Owner.View().Owning })
}

// Serves reports whether this node owns a group for which the owner matters.
func (s *Set) Serves() bool {
	return slices.ContainsFunc(s.owned(), func(t *Runner) bool { return config.HasWork(t.State().Instances) })
}

// OthersLead reports whether some group has another leader than this node, or none.
func (s *Set) OthersLead() bool {
	return slices.ContainsFunc(s.All(), func(t *Runner) bool { return !t.members.group.Status().Leading })
}

// Members returns the other nodes of the cluster, by name.
func (s *Set) Members() (all []inplace.Member) {
	self, owned, reports := s.Node.Self().NodeID, s.owned(), s.Node.Reports()
	seen, now := s.others(reported(reports)), boottime.Now()
	for _, n := range s.Node.State().SortedNodes() {
		if n.ID == self {
			continue
		}
		m := inplace.Member{Name: n.Name, GoesFirst: n.ID < self}
		for _, t := range owned {
			if ago, ok := t.members.group.LastAck(n.ID); ok {
				m.Replied = max(m.Replied, now-ago)
			}
		}
		for _, r := range reports {
			if h := seen[n.ID]; r.NodeID == n.ID {
				m.Reported, m.Applied, m.CannotWrite = now-r.Age, r.Applied, r.Disk.Fault != "" || h.DiskFault != ""
				m.Restarting, m.Stopping = h.Restarting, slices.Contains(h.Faults, policy.Stopping)
			}
		}
		all = append(all, m)
	}
	return all
}

// Unsettled says why the addresses could not be carried as they are, or returns "".
func (s *Set) Unsettled() string {
	for _, t := range s.All() {
		view, status := t.Owner.View(), t.Kept.Status()
		switch {
		case view.Owning && t.members.group.Status().StandIn:
			return "this node stands in for its peer"
		case view.Owning != view.Holds(boottime.Now()), view.Owning && !view.Announced, !status.Applied:
			return "a takeover or a hand-over is in progress"
		}
		for _, a := range status.Addresses {
			if a.Foreign.IsValid() {
				return "someone else has configured " + a.Foreign.String() + " on this node"
			}
			if !view.Owning && a.State != vip.StateAbsent {
				return a.Prefix.String() + " is still on this node"
			}
		}
	}
	return ""
}

// Carry lets the addresses answer until their leases end, whatever becomes of this process. It first passes the
// tenures to leave, and changes nothing if that fails. ok is false, without an error, while a lease is too short.
func (s *Set) Carry(leave func(until time.Duration, tenures map[string]inplace.Tenure) error) (ok bool, err error) {
	carrier := inplace.NewCarrier(s.kernel.Carrier(), 0)
	until, tenures := boottime.Now()+inplace.Timeout, make(map[string]inplace.Tenure)
	var gates []uint32
	for _, t := range s.owned() {
		lease, ok := t.members.group.Carry(inplace.LeastLease, carrier.End)
		// A gate that is shut may keep an address silent that another group has by now.
		if term, _ := t.gate.Lease(); !ok || term != lease.Term {
			return false, nil
		}
		view := t.Owner.View()
		tenures[t.ID] = inplace.Tenure{Term: lease.Term, LeaseEnd: lease.Until, FirstTerm: view.FirstTerm, Pinned: view.Pinned, HasSuccessor: view.Successor.Exists}
		until, gates = min(until, lease.Until-s.kernel.Lateness()), append(gates, t.gate.Group())
		for _, slot := range t.gates.Slots() { // an address stays there when VRRP is turned off, as after a migration
			if term, _ := slot.Gate.Lease(); term == lease.Term {
				gates = append(gates, slot.Gate.Group())
			}
		}
	}
	if len(gates) == 0 {
		return false, nil
	}
	if err := leave(until, tenures); err != nil {
		return false, err
	}
	if err := carrier.Begin(gates, until); err != nil {
		carrier.End()
		return false, err
	}
	return true, nil
}
