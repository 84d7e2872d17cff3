package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
)

// This file says which machines serve.

// serving says which machines serve the addresses. Under tiebreak routed they only own them, because nothing
// shows where the network delivers.
func (j *judge) serving() string {
	var machines []string
	served := make(map[string][]api.Address)
	note := func(machine string, a api.Address) {
		machine = cmp.Or(j.otherMaster(a.Instance), machine)
		if served[machine] == nil {
			machines = append(machines, machine)
		}
		served[machine] = append(served[machine], a)
	}
	for _, g := range j.Groups {
		for _, a := range g.Addresses {
			note(g.Owner, a)
		}
	}
	for _, v := range j.VRRP {
		for _, a := range v.Addresses {
			note(j.Node.Name, a)
		}
	}
	verb := " serves "
	if j.Tiebreak.IsRouted() {
		verb = " owns "
	}
	var parts []string
	for _, m := range machines {
		parts = append(parts, m+verb+named(served[m]))
	}
	for _, g := range j.Groups {
		if len(g.Addressless) > 0 {
			parts = append(parts, cmp.Or(j.otherMaster(g.Addressless[0]), g.Owner)+" is the master of "+strings.Join(g.Addressless, ", "))
		}
	}
	if len(parts) == 0 {
		return "there is no virtual address"
	}
	return strings.Join(append(parts, j.unfinishedHooks()...), "; ")
}

// unfinishedHooks names the owners' master hooks that still run under tiebreak routed. A provider may need a minute,
// and some hooks never end, so that is no problem.
func (j *judge) unfinishedHooks() (clauses []string) {
	for _, n := range j.Nodes {
		for _, h := range n.MasterHooks {
			owns := slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Name == h.Group && g.Owner == n.Name })
			clause := h.Hook + " is still running on " + n.Name
			if j.Tiebreak.IsRouted() && owns && !slices.Contains(clauses, clause) {
				clauses = append(clauses, clause)
			}
		}
	}
	return clauses
}

// otherMaster names the VRRP master of an instance if that is another router, or returns "".
func (j *judge) otherMaster(instance string) string {
	for _, v := range j.VRRP {
		switch {
		case v.Instance != instance || v.Master == nil || v.Up:
		case v.Master.Node != "":
			return v.Master.Node
		default:
			return "the VRRP router " + v.Master.Address.String()
		}
	}
	return ""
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
