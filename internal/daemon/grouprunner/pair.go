package grouprunner

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// A pairOwner presents a runner to the tie-breakers of a pair.
type pairOwner struct{ t *Runner }

// OwnerOnLAN returns the ownership loop of a group, or nil if it does not run yet.
func (s *Set) OwnerOnLAN(id string) lan.Owner {
	for _, t := range s.All() {
		if t.ID == id {
			return pairOwner{t}
		}
	}
	return nil
}

// Fitness says how much this node could own. It is fit in a cluster without addresses.
func (s *Set) Fitness() pair.Fitness {
	serving, own, peer := false, 0, 0
	for _, t := range s.All() {
		list, wanted := t.State(), 0
		for _, in := range list.Instances {
			wanted += len(in.Addresses)
		}
		serving = serving || wanted > 0
		for _, n := range t.advice.Candidates(list, func(string) bool { return false }, false) {
			self := n.Self
			n.Self = true // the peer is judged by its last report, however old
			switch eligible, _ := policy.Eligible(n); {
			case eligible && self:
				own += max(wanted-n.Coverage.Missing, min(wanted, 1))
			case eligible:
				peer += wanted - n.Coverage.Missing
			}
		}
	}
	switch {
	case serving && own == 0:
		return pair.Unfit
	case peer > own:
		return pair.Outdone
	}
	return pair.Fit
}

// Fit implements lan.Owner.
func (o pairOwner) Fit() bool {
	nodes := o.t.advice.Candidates(o.t.State(), func(string) bool { return false }, false)
	return slices.ContainsFunc(nodes, func(n policy.Node) bool {
		eligible, _ := policy.Eligible(n)
		return n.Self && eligible
	})
}

// Served implements lan.Owner.
func (o pairOwner) Served() ([]vip.Address, bool) {
	view := o.t.Owner.View()
	return view.Addresses, view.Owning
}

// Answers implements lan.Owner.
func (o pairOwner) Answers(addr netip.Addr) bool {
	return o.t.gate.Valid(boottime.Now()) && slices.ContainsFunc(o.t.Kept.Status().Addresses, func(a vip.AddressStatus) bool {
		return a.Prefix.Addr() == addr && a.Up()
	})
}

// Announce implements lan.Owner.
func (o pairOwner) Announce(reason string) { o.t.Kept.Announce(reason) }
