package grouprunner

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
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

// Fit reports whether this node could own some address. That is true of a cluster without addresses.
func (s *Set) Fit() bool {
	serving := false
	for _, t := range s.All() {
		if slices.ContainsFunc(t.State().Instances, func(in state.Instance) bool { return len(in.Addresses) > 0 }) {
			if serving = true; (pairOwner{t}).Fit() {
				return true
			}
		}
	}
	return !serving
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
