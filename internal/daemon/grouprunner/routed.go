package grouprunner

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// This file presents the groups to tiebreak routed.

// standings returns this node and the other nodes, as their last reports show them.
func (t *Runner) standings() (self policy.Node, others []policy.Node) {
	for _, n := range t.advice.Candidates(t.State(), func(string) bool { return false }, false) {
		if n.Self {
			self = n
		} else {
			others = append(others, n)
		}
	}
	return self, others
}

// RoleRouted returns this node's role in a group for tiebreak routed.
func (s *Set) RoleRouted(group string) cloud.Role {
	t := s.running(group)
	if t == nil {
		return cloud.Role{Routed: true}
	}
	self, others := t.standings()
	fit, _ := policy.Eligible(self)
	hasWork := config.HasWork(t.State().Instances)
	return cloud.Role{
		Routed: true, Empty: !hasWork, Owning: t.Owner.View().Owning, Fit: fit, Useless: s.Useless(group),
		MayAsk: hasWork && !self.Coverage.Unplugged, Outdone: slices.ContainsFunc(others, self.ServesWorseThan),
	}
}

// Work returns the addresses of a group, and whether it matters which node owns it.
func (s *Set) Work(group string) (addresses []netip.Addr, hasWork bool) {
	t := s.running(group)
	if t == nil {
		return nil, false
	}
	instances := t.State().Instances
	for _, in := range instances {
		for _, a := range in.Addresses {
			addresses = append(addresses, a.Prefix.Addr())
		}
	}
	return addresses, config.HasWork(instances)
}

// Tenure returns what a group's ownership loop does.
func (s *Set) Tenure(group string) routed.Tenure {
	t := s.running(group)
	if t == nil {
		return routed.Tenure{}
	}
	self, _ := t.standings()
	fit, _ := policy.Eligible(self)
	return routed.Tenure{Owning: t.Owner.View().Owning, Pauses: fit && self.PausesPreemption()}
}

// NoteRival adds to the history that the peer has owned a group too, if this node already did when that ended.
func (s *Set) NoteRival(group, peer string, o routed.Overlap) {
	t := s.running(group)
	if t == nil || o.Lasted <= 0 {
		return
	}
	if v := t.Owner.View(); v.Owning && boottime.Now()-v.Since > o.EndedAgo {
		reason := cause.Overlap.Text() + peer + " also owned for " + o.Lasted.Round(100*time.Millisecond).String() + ", while the nodes were apart"
		at := time.Now().Add(-o.EndedAgo - o.Lasted)
		s.write(t, state.Command{Move: &state.Move{Group: s.Node.GroupName(group), From: s.Node.Self().Name, At: at, Loss: true, Reason: reason}})
	}
}
