package policy

import (
	"fmt"
	"slices"
	"strings"
)

// A Harm is why clients would be served worse after a planned move, and what to do about it.
type Harm struct{ Why, Fix string }

// HarmOf is the test for every move that an operator asks for, between two nodes that may own.
// Unless the owner is barred afterwards, [Step] would undo most harmful moves at once.
func HarmOf(owner, target Node) (_ Harm, harmful bool) {
	const fixFirst = `fix that first; see "raftvip status"`
	switch short := target.shortOf(owner); {
	case target.InDelay && !owner.InDelay:
		return Harm{target.name() + " is in its start-up delay", `wait until "raftvip status" no longer says so`}, true
	case short.addresses > 0:
		return Harm{fmt.Sprintf("%s %s, fewer than %s", target.name(), target.Coverage, owner.name()), fixFirst}, true
	case short.services > 0:
		units := target.Failures.Names(Service)
		if len(units) == 0 { // only the cluster's check URL fails
			return Harm{target.whyDown(), fixFirst}, true
		}
		// A restart also helps a service that hangs.
		return Harm{target.whyDown(), "on " + target.name() + ", run: systemctl restart " + strings.Join(units, " ")}, true
	case target.failsMoreThan(owner) && target.Priority < owner.Priority && !target.HasMasterHook:
		return Harm{fmt.Sprintf("a check fails on %s (%s)", target.name(), target.Lowered), fixFirst}, true
	}
	return Harm{}, false
}

// HarmOfLeaving is HarmOf for the node that would get the group if its owner, an ID, gave it up.
func HarmOfLeaving(nodes []Node, owner string) (_ Harm, harmful bool) {
	isOwner := func(n Node) bool { return n.ID == owner }
	at, successors := slices.IndexFunc(nodes, isOwner), slices.DeleteFunc(ranked(nodes, ""), isOwner)
	if at < 0 || len(successors) == 0 {
		return Harm{}, false
	}
	return HarmOf(nodes[at], successors[0])
}
