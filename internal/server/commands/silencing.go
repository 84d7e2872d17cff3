package commands

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/view"
)

// refuseSilences refuses a change that would remove the last eligible node of any of the groups,
// or move one to a node that serves it worse.
func refuseSilences(v *view.View, groups []view.Group, id, what string, force bool) error {
	return refuseSilencesAmong(v, func(t view.Group) []policy.Node { return v.Electable(t, v.DefaultRaft()) }, groups, id, what, force)
}

// refuseSilencesAmong is refuseSilences with the caller's view of each group's candidates.
func refuseSilencesAmong(v *view.View, candidates func(view.Group) []policy.Node, groups []view.Group, id, what string, force bool) error {
	several := len(v.Groups()) > 1
	for _, t := range groups {
		where := ""
		if several {
			where = " of group " + t.Name
		}
		nodes, owner := candidates(t), v.OwnerID(t)
		if err := refuseSilence(t.State(), nodes, owner, id, what, where, force); err != nil {
			return err
		}
		if owner != id || force {
			continue
		}
		if err := refuseHarm(nodes, owner, what, where); err != nil {
			return err
		}
	}
	return nil
}

// refuseHarm refuses a change that takes a group from its owner, if a transfer to the successor would be refused.
func refuseHarm(nodes []policy.Node, owner, what, where string) error {
	if harm, harmful := policy.HarmOfLeaving(nodes, owner); harmful {
		return state.Refuse(state.CodeSilences, harm.Fix+"; or repeat with --force", "%s would move the addresses%s, but %s", what, where, harm.Why)
	}
	return nil
}

// A request may leave no node that serves the addresses. Such a request is refused without --force,
// because it is more likely a typing error, or maintenance on the second node of a pair, than
// intended.

// silenceHint is what the operator can do instead.
const silenceHint = `make another node eligible first (see "raftvip status"), or repeat with --force`

// lastEligible reports whether a node is the only eligible one, and if so, why the others are not
// eligible. A node that is not eligible itself is never the last: the addresses do not depend on
// it.
func lastEligible(nodes []policy.Node, id, owner string) (others string, last bool) {
	counts := false
	var why []string
	for _, n := range nodes {
		if n.ID == owner {
			n.Ready = true // the owner keeps serving while its checks restart after a reload
		}
		ok, reason := policy.Eligible(n)
		switch {
		case n.ID == id:
			counts = ok
		case ok:
			return "", false
		default:
			why = append(why, n.Name+" "+reason)
		}
	}
	if len(why) == 0 {
		why = []string{"it is the only node"}
	}
	slices.Sort(why)
	return strings.Join(why, "; "), counts
}

// refuseSilence refuses a change that would remove the last eligible node, unless no owner is needed
// or force is set.
func refuseSilence(s *state.State, nodes []policy.Node, owner, id, what, where string, force bool) error {
	if force || !config.HasWork(s.Instances) {
		return nil
	}
	if others, last := lastEligible(nodes, id, owner); last {
		hint := silenceHint
		if i := slices.IndexFunc(nodes, func(n policy.Node) bool { return n.Drained && n.ID != id }); i >= 0 {
			hint = "first run: raftvip undrain " + nodes[i].Name + "; or repeat with --force"
		}
		if view.CountAddresses(s.Instances) == 0 {
			return state.Refuse(state.CodeSilences, hint, "%s would leave %s without a master: no other node can take over (%s)",
				what, strings.Join(config.Addressless(s.Instances), ", "), others)
		}
		if !slices.ContainsFunc(s.Instances, lacksVRRP) {
			return state.Refuse(state.CodeSilences, hint,
				"%s would take all addresses%s from the cluster: no other node can own them (%s); a VRRP peer takes over if one runs", what, where, others)
		}
		return state.Refuse(state.CodeSilences, hint,
			"%s would silence all addresses%s: no other node can own them (%s)", what, where, others)
	}
	return nil
}

// lacksVRRP reports whether an instance has addresses that no VRRP peer can take over.
func lacksVRRP(in state.Instance) bool { return in.VRRP == "" && len(in.Addresses) > 0 }

// refuseEmpty refuses a change that would remove all addresses, unless force is set.
func refuseEmpty(have, want []state.Instance, what string, force bool) error {
	before := view.CountAddresses(have)
	if force || before == 0 || view.CountAddresses(want) > 0 {
		return nil
	}
	which := "the only virtual address"
	if before > 1 {
		which = "all virtual addresses"
	}
	return state.Refuse(state.CodeSilences, "add another address first, or repeat with --force",
		"%s would remove %s: %s", what, which, display.SomeOf((&state.State{Instances: have}).VirtualAddresses()))
}

// ineligibleWith returns, by instance, why this node could not own it with the given file: an
// address has no interface, or the machine lacks something that the file names.
func (ad *Addresses) ineligibleWith(s *state.State, c *config.Config) map[string]string {
	out := make(map[string]string)
	for _, a := range c.Absent {
		for _, name := range a.Instances {
			out[name] = cmp.Or(out[name], a.Diagnostic.String())
		}
	}
	for _, p := range placement.Resolve(placement.Proposal(s.Instances, placement.InstancesOf(c), c), c, ad.Links.Current(), new(placement.Sites)) {
		if p.Err != nil {
			out[p.Instance] = cmp.Or(out[p.Instance], p.Err.Error())
		}
	}
	return out
}

// RefuseUnfit rejects, with state.CodeSilences, a file that would make this node ineligible when it
// is the last eligible node.
func (ad *Addresses) RefuseUnfit(c *config.Config, force bool) error {
	if ad.Node == nil || ad.Resolver == nil || force {
		return nil
	}
	s := ad.Node.State()
	had, has := ad.ineligibleWith(s, ad.View.File()), ad.ineligibleWith(s, c)
	maps.DeleteFunc(has, func(name, _ string) bool { return had[name] != "" })
	if len(has) == 0 {
		return nil
	}
	self := ad.Node.Self()
	reports := ad.View.Reports()
	for _, t := range ad.View.Groups() {
		why, where := silenced(t.State().Instances, has)
		if why == "" {
			continue
		}
		if err := refuseSilence(t.State(), ad.View.Reporting(t, reports), ad.View.OwnerID(t), self.NodeID, "loading this file ("+why+")", where, false); err != nil {
			return err
		}
	}
	return nil
}

// silenced returns why some of a group's instances could not be served, given the reason for each.
// where names those instances unless all are affected.
func silenced(instances []state.Instance, unfit map[string]string) (why, where string) {
	var names []string
	for _, in := range instances {
		if text := unfit[in.Name]; text != "" {
			why, names = cmp.Or(why, text), append(names, in.Name)
		}
	}
	if len(names) > 0 && len(names) < len(instances) {
		where = " of " + strings.Join(names, ", ")
	}
	return why, where
}
