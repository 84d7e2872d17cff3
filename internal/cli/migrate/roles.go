package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
)

// A database's check passes only on the machine that has the role. The other machine cannot hold such
// an address during the swap, so the address stays where it is and pauses.

// failsForApplication reports whether a check fails that may test for a role.
func failsForApplication(t check.Term) bool {
	return t.Failing() && t.Kind != check.KindInterface && t.Kind != check.KindStatic
}

// lacksRole reports whether an instance is in fault, and only by such checks.
func lacksRole(in check.InstanceReport) bool {
	otherFault := func(t check.Term) bool { return t.Failing() && t.Weight == 0 && !failsForApplication(t) }
	return len(in.Faults) > 0 && !slices.ContainsFunc(in.Terms, otherFault)
}

// standsBy reports whether a node can own addresses, or could with the right role.
func standsBy(n api.Node) bool {
	available := n.Alive && !n.Drained
	intact := n.DiskFault == "" && n.ConfigError == ""
	lacksOnlyRole := available && intact && slices.ContainsFunc(n.Checks, lacksRole)
	return n.Eligible || lacksOnlyRole
}

// barredOn returns the instances for which none of the nodes has the role. A sync group fails as a whole.
func barredOn(c *config.Config, nodes []api.Node) []*config.Instance {
	barred, byName := slices.Clone(c.Instances), c.InstancesByName()
	for _, n := range nodes {
		lacking := make(map[string]bool)
		for _, report := range n.Checks {
			if in := byName[report.Name]; in != nil && lacksRole(report) {
				lacking[in.OwnershipGroup()] = true
			}
		}
		barred = slices.DeleteFunc(barred, func(in *config.Instance) bool { return !lacking[in.OwnershipGroup()] })
	}
	return barred
}

// barred reports whether the inviting cluster cannot take over an instance.
func (m *Migration) barred(in *config.Instance) bool { return m.invited.bars(m.file, in) }

// selected reports whether the file says that only one machine can serve an instance.
func (m *Migration) selected(in *config.Instance) bool {
	return slices.ContainsFunc(in.TrackScripts, func(r config.TrackRef) bool { return r.Weight == 0 && m.script(r.Name).SelectsOwner })
}

// script returns the named vrrp_script, or the zero value.
func (m *Migration) script(name string) (found config.Script) {
	if i := slices.IndexFunc(m.file.Scripts, func(s *config.Script) bool { return s.Name == name }); i >= 0 {
		found = *m.file.Scripts[i]
	}
	return found
}

// roleNotices names the checks that fail on this node without selects_owner.
func (m *Migration) roleNotices(st api.Status) (all []notice) {
	for _, in := range self(st).Checks {
		for _, t := range in.Terms {
			if !failsForApplication(t) || t.SelectsOwner {
				continue
			}
			n := notice{loss: fmt.Sprintf("%s %s fails on this machine, so raftvip status counts the pair as degraded", t.Kind, t.Name)}
			if t.Kind == check.KindScript {
				n.fix = fmt.Sprintf(`if it should pass on one machine only, add "selects_owner" to its block (%s) on both, and run: raftvip reload`,
					m.script(t.Name).Pos)
			}
			n.fix = cmp.Or(n.fix, `if it should pass on one machine only, replace it by a vrrp_script with "selects_owner"`)
			if !slices.Contains(all, n) {
				all = append(all, n)
			}
		}
	}
	return all
}

// pauseNotices says of each instance that it cannot be handed to a node.
func pauseNotices(barred []*config.Instance, node string) (all []notice) {
	for _, in := range barred {
		const loss = "a check keeps %s from taking over instance %s, whose addresses pause for some seconds while their machine changes daemons"
		all = append(all, notice{loss: fmt.Sprintf(loss, node, in.Name)})
	}
	return all
}

// visitNotices names the instances that a node will take over although a weighted check fails there.
func visitNotices(n api.Node) (all []notice) {
	for _, in := range n.Checks {
		if i := slices.IndexFunc(in.Terms, failsForApplication); i >= 0 && len(in.Faults) == 0 {
			t := in.Terms[i]
			all = append(all, notice{
				loss: fmt.Sprintf("%s will serve %s while the next machine migrates, although %s %s fails here", n.Name, in.Name, t.Kind, t.Name),
				fix:  `to keep the addresses away, give that check "weight 0" here first; then, in a root shell, run: raftvip reload && raftvip migrate`,
			})
		}
	}
	return all
}
