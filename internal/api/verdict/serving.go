package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
)

// This file says which machines serve.

// A holding is an address, with the machine that has it. machine is "" if this node cannot tell.
type holding struct {
	*api.Address
	group, machine string // an instance with "vrrp only" has no group
}

// holdings returns all addresses. The caller must not change the result.
func (j *judge) holdings() []holding {
	if j.held == nil {
		j.held = j.findHoldings()
	}
	return j.held
}

// A share says that a machine has some addresses of a group.
type share struct{ group, machine string }

func (j *judge) shares() []share {
	if j.shared == nil {
		for _, h := range j.holdings() {
			if s := (share{h.group, h.machine}); !slices.Contains(j.shared, s) {
				j.shared = append(j.shared, s)
			}
		}
	}
	return j.shared
}

func (j *judge) findHoldings() (all []holding) {
	for _, g := range j.Groups {
		var holders memo[string, string]
		serves := cmp.Or(j.peerServing(g), g.Owner)
		for i := range g.Addresses {
			a := &g.Addresses[i]
			all = append(all, holding{a, g.Name, holders.get(a.Instance, func() string { return j.holderOf(a.Instance, g, serves) })})
		}
	}
	for _, v := range j.VRRP {
		for i := range v.Addresses {
			h := holding{Address: &v.Addresses[i], machine: j.Node.Name}
			if !v.Up {
				h.machine = j.otherMaster(h.Instance)
			}
			all = append(all, h)
		}
	}
	return all
}

// holderOf names the machine that has an instance's addresses. Under vrrp hybrid, the owner has them only as the VRRP master.
// serves is the machine that serves the group.
func (j *judge) holderOf(instance string, g api.Group, serves string) string {
	isBackup := func(v api.VirtualRouter) bool { return v.Instance == instance && !v.Up }
	switch master := j.otherMaster(instance); {
	case master != "":
		return master
	case g.Owner == j.Node.Name && slices.ContainsFunc(j.VRRP, isBackup):
		return ""
	}
	return serves
}

// serving says which machines serve the addresses.
func (j *judge) serving() string {
	return cmp.Or(j.servingOf(func(string) bool { return true }), "there is no virtual address")
}

// servingOf is serving for some groups, or "" if they have nothing to serve. Under tiebreak routed the machines only own
// the addresses, because nothing shows where the network delivers.
func (j *judge) servingOf(wanted func(group string) bool) string {
	verb := "serves"
	switch {
	case j.Tiebreak.IsRouted():
		verb = "owns"
	case j.peerAway() && len(j.Tiebreak.Away.Serves) > 0: // its frames on the LAN say nothing of its services
		verb = "has"
	}
	isWanted := make(map[string]bool)
	for _, s := range j.shares() {
		isWanted[s.group] = wanted(s.group)
	}
	parts := byMachine(slices.DeleteFunc(slices.Clone(j.holdings()), func(h holding) bool { return !isWanted[h.group] }), verb)
	for _, g := range j.Groups {
		if len(g.Addressless) > 0 && wanted(g.Name) {
			parts = append(parts, cmp.Or(j.otherMaster(g.Addressless[0]), g.Owner, "no known node")+" is the master of "+strings.Join(g.Addressless, ", "))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.Join(append(parts, j.unfinishedHooks()...), "; ")
}

// byMachine returns a clause for each machine.
func byMachine(all []holding, verb string) (clauses []string) {
	var machines []string
	held := make(map[string][]api.Address)
	for _, h := range all {
		if held[h.machine] == nil {
			machines = append(machines, h.machine)
		}
		held[h.machine] = append(held[h.machine], *h.Address)
	}
	for _, m := range machines {
		if m == "" {
			clauses = append(clauses, CannotTell+" "+named(held[m]))
		} else {
			clauses = append(clauses, m+" "+verb+" "+named(held[m]))
		}
	}
	return clauses
}

// unfinishedHooks names the owners' master hooks that still run under tiebreak routed. A provider may need a minute,
// and some hooks never end, so that is no problem.
func (j *judge) unfinishedHooks() (clauses []string) {
	for _, n := range j.Nodes {
		for _, h := range n.MasterHooks {
			owns := slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Name == h.Group && g.Owner == n.Name })
			clause := h.Hook + " is still running on " + n.Name
			if h.Phase == api.HookWaiting {
				clause = h.Hook + " waits for its turn on " + n.Name
			}
			if j.Tiebreak.IsRouted() && owns && !slices.Contains(clauses, clause) {
				clauses = append(clauses, clause)
			}
		}
	}
	return clauses
}

// otherMaster names the VRRP master of an instance if that is another router, or returns "".
func (j *judge) otherMaster(instance string) string {
	return j.masters.get(instance, func() string { return j.findOtherMaster(instance) })
}

func (j *judge) findOtherMaster(instance string) string {
	for _, v := range j.VRRP {
		switch {
		case v.Instance != instance || v.Master == nil || v.Up:
		case v.Master.Node != "":
			return v.Master.Node
		default:
			return "the VRRP router " + v.Master.Address.String()
		}
	}
	if j.witnessKnowsMaster(instance) {
		return "a VRRP router"
	}
	return ""
}

// witnessKnowsMaster reports whether this node is a witness, which hears no VRRP, and a member hears a master of an
// instance. That master is no member if the instance's group has no owner.
func (j *judge) witnessKnowsMaster(instance string) bool {
	hears := func(n api.GroupNode) bool {
		return slices.Contains(n.VRRPBackupOf, instance) && !slices.Contains(n.NoVRRPMasterOf, instance) && j.member(n.Name).Alive
	}
	return j.member(j.Node.Name).Role == "witness" && slices.ContainsFunc(j.Groups, func(g api.Group) bool {
		return g.Owner == "" && !g.Unknown && j.includes(g, instance) && slices.ContainsFunc(g.Nodes, hears)
	})
}

// named names one or more addresses in a few words.
func named(all []api.Address) string {
	first := all[0].Prefix.Addr().String()
	switch len(all) {
	case 1:
		return first
	case 2:
		return first + " and " + all[1].Prefix.Addr().String()
	}
	return fmt.Sprintf("%s and %d more addresses", first, len(all)-1)
}

// subjectOf names a group's addresses, or its instances if it has no address.
func subjectOf(g api.Group) string {
	if len(g.Addresses) == 0 {
		return strings.Join(g.Addressless, ", ")
	}
	return named(g.Addresses)
}
