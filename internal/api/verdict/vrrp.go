package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/check"
)

// The rules in this file judge the instances that speak VRRP.

// mismatchFresh is how long a mismatch in another router's advertisements is shown. At all but
// the longest VRRP intervals, a lasting mismatch recurs within that time.
const mismatchFresh = time.Minute

// routers judges the instances that speak VRRP. Only those with "vrrp only" list addresses.
func routers(j *judge) {
	here := j.Node.Name
	if j.Config.Migrating && j.Cluster.Voters > 1 { // one-voter says it for the first machine
		j.Add(migrationUnfinished, here, "the migration is not finished: the cluster still speaks VRRP")
	}
	for _, v := range j.VRRP {
		fault := vrrpFault
		if v.Mode == "only" {
			fault = vrrpOnlyFault
			j.Add(vrrpOnly, here, "vrrp %s: %s", v.Instance, v.Guarantee)
		}
		missing := slices.DeleteFunc(slices.Clone(v.Addresses), func(a api.Address) bool { return a.State == "present" })
		switch {
		case v.Up && len(missing) > 0:
			j.Add(vrrpAddressDown, here, "%s is the VRRP master, but does not serve %s", here, named(missing))
		case v.State == "fault" && !awaitsRole(v):
			j.Add(fault, here, "%s is in fault on %s: %s", v.Instance, here, v.Why)
		case v.State != "fault" && !v.Up && v.Master == nil && len(v.Addresses) > 0:
			j.Add(noVRRPMaster, here, "this node has not heard a VRRP master of %s", named(v.Addresses))
		case v.Mode == "only" && v.Check != nil:
			for _, name := range failing(*v.Check) {
				j.Add(checkFails, here, "%s fails on the VRRP %s %s", name, v.State, here)
			}
		}
		if v.StaysBackup && v.Entitled && v.Master != nil {
			j.judgeStayingBackup(v)
		}
		for _, p := range v.Problems {
			from := p.From.String()
			if p.Node != "" {
				from += " (node " + p.Node + ")"
			}
			if p.Age <= mismatchFresh.Seconds() {
				j.Add(vrrpMismatch, here, "vrrp %s: %s %s", v.Instance, from, p.Text)
			}
		}
	}
}

// masterless finds addresses whose owner is a VRRP backup that hears no master. judgeOnlyVoter says that of a single node.
func masterless(j *judge) {
	for _, g := range j.Groups {
		owner := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Name == g.Owner })
		if owner < 0 || j.Cluster.Voters == 1 {
			continue
		}
		unserved := slices.DeleteFunc(slices.Clone(g.Addresses), func(a api.Address) bool {
			// This node's own router is more recent than the owner's report.
			isServed := func(v api.VirtualRouter) bool { return v.Instance == a.Instance && (v.Up || v.Master != nil) }
			return !slices.Contains(g.Nodes[owner].NoVRRPMasterOf, a.Instance) || slices.ContainsFunc(j.VRRP, isServed)
		})
		if len(unserved) > 0 {
			p := j.Add(noVRRPMaster, g.Owner, "no VRRP master of %s is heard, and the owner %s is still a backup", named(unserved), g.Owner)
			p.Groups, p.Fix = []string{g.Name}, hint.Run("to see what it waits for, run on "+g.Owner, "raftvip status --verbose")
		}
	}
}

// startupDelays finds the nodes that would not take over yet, so that an operator does not reboot the next machine.
func startupDelays(j *judge) {
	for _, g := range j.Groups {
		for _, n := range g.Nodes {
			waits := slices.ContainsFunc(n.DelayedIn, func(instance string) bool { return j.includes(g, instance) })
			if waits && j.member(n.Name).Alive {
				j.Add(startupDelay, n.Name, "%s is in its start-up delay, and does not take over until that ends", n.Name).Groups = []string{g.Name}
			}
		}
	}
}

// rolesBesidePeers finds a node that has the role for addresses that a VRRP peer serves. That peer may be a replica.
func rolesBesidePeers(j *judge) {
	for _, g := range j.Groups {
		peer := j.peerServing(g)
		if peer == "" {
			continue
		}
		for _, in := range j.member(g.Owner).Checks {
			selected := slices.IndexFunc(in.Terms, func(t check.Term) bool {
				testsRole, passes := t.SelectsOwner && t.Kind == check.KindScript, t.Known && !t.Failing()
				return testsRole && passes
			})
			if selected >= 0 && j.includes(g, in.Name) {
				j.Add(vrrpPeerUnselected, g.Owner, "%s serves %s, but script %s selects %s", peer, named(g.Addresses), in.Terms[selected].Name, g.Owner).Groups = []string{g.Name}
			}
		}
	}
}

// judgeStayingBackup names the way back of an instance that will not preempt by itself.
func (j *judge) judgeStayingBackup(v api.VirtualRouter) {
	p := j.Add(vrrpStaysBackup, j.Node.Name, "%s does not take %s back from the VRRP router %s: a service has failed here, and the hooks may have given that router newer data",
		j.Node.Name, v.Instance, v.Master.Address)
	p.Fix = hint.Risk("when "+j.Node.Name+" works and has the newest data, run there", restartDaemon)
}

// besideMasterHook amends the fix of a service that is down on a VRRP backup. If a hook starts that service, a start by hand
// would run it on both machines.
func (j *judge) besideMasterHook(node string, s api.Service, fix hint.Hint) hint.Hint {
	hasHook := slices.ContainsFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.HasMasterHook })
	startsUnit := !s.IsCheck() && slices.Contains([]api.ServiceCause{"", api.ServiceStopped, api.ServiceEnded, api.ServiceCrashed}, s.Cause)
	if !hasHook || !startsUnit {
		return fix
	}
	return fix.Under(fmt.Sprintf("if a hook starts %s, leave it stopped on %s, which fails back with: %s; otherwise,", s.Name, node, restartDaemon))
}

// backupUnknown says what a master knows of the peer that it has preempted.
func (j *judge) backupUnknown(routers []api.VirtualRouter) {
	p := j.Add(vrrpBackupUnknown, "", "VRRP does not show whether a backup would take over from %s", j.Node.Name)
	for _, v := range routers {
		if last := v.LastMaster; v.Up && last.Priority < v.LastMasterBest {
			p.Text += fmt.Sprintf("; the VRRP router %s had lowered its priority from %d to %d, so its check may be failing", last.Address, v.LastMasterBest, last.Priority)
			return
		}
	}
}

// peerMayServeUnheard reports whether the only voter cannot hear the VRRP peers of any of these addresses.
func (j *judge) peerMayServeUnheard(all []api.Address) bool {
	wouldHear := func(a api.Address) bool {
		return !slices.ContainsFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.Instance == a.Instance && v.Deaf })
	}
	return j.Cluster.Voters == 1 && !slices.ContainsFunc(all, wouldHear)
}

// hybridRouters returns this node's hybrid instances, and reports whether they have all addresses of the cluster.
func (j *judge) hybridRouters() (routers []api.VirtualRouter, complete bool) {
	hybrid := make(map[string]bool)
	for _, v := range j.VRRP {
		if v.Mode == "hybrid" {
			routers, hybrid[v.Instance] = append(routers, v), true
		}
	}
	hasOthers := func(g api.Group) bool {
		return slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return !hybrid[a.Instance] })
	}
	return routers, len(routers) > 0 && !slices.ContainsFunc(j.Groups, hasOthers)
}

// lacksPeer reports whether an instance has no sign of another working router.
func lacksPeer(v api.VirtualRouter) bool {
	if !v.Up {
		return v.Master == nil
	}
	return v.LastMaster == nil || v.LastMasterLost || missesPreferred(v)
}

// missesPreferred reports whether a master knows a router that should have preempted it. A demoted
// master is only waiting for that, because its service is down.
func missesPreferred(v api.VirtualRouter) bool {
	return v.Up && !v.Demoted && v.LastMaster != nil && v.LastMaster.Priority > v.Priority
}

// besideVRRP says who serves a single member's hybrid instances, and what VRRP shows of a successor. The result is the
// first clause of a problem, or "".
func (j *judge) besideVRRP() string {
	some := func(holds func(api.VirtualRouter) bool) int {
		return slices.IndexFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.Mode == "hybrid" && holds(v) })
	}
	silent, lost := some(missesPreferred), some(func(v api.VirtualRouter) bool { return v.Up && v.LastMasterLost })
	switch {
	case slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Owner == "" }): // a worse problem says that
	case some(func(v api.VirtualRouter) bool { return !v.Up && v.Master == nil }) >= 0:
		return "this node is still a VRRP backup, and follows no master; "
	case silent >= 0:
		return fmt.Sprintf("%s, and the preferred VRRP router %s has fallen silent, so it may not take over; ", j.serving(), j.VRRP[silent].LastMaster.Address)
	case lost >= 0:
		return fmt.Sprintf("%s, and the VRRP router %s has resigned or fallen silent, so it may not take over; ", j.serving(), j.VRRP[lost].LastMaster.Address)
	case some(func(v api.VirtualRouter) bool { return v.Up }) >= 0:
		return j.serving() + ", and VRRP does not show whether a backup would take over; "
	case some(func(v api.VirtualRouter) bool { return v.Entitled }) >= 0:
		return fmt.Sprintf("%s, and %s would take over; ", j.serving(), j.Node.Name)
	}
	return ""
}

// peerServing names a VRRP router outside the cluster if such routers serve all addresses of a group, or returns "".
func (j *judge) peerServing(g api.Group) (peer string) {
	isWitness := j.member(j.Node.Name).Role == "witness"
	for _, instance := range j.instancesIn(g) {
		followsPeer := func(v api.VirtualRouter) bool {
			return v.Instance == instance && !v.Up && v.Master != nil && v.Master.Node == ""
		}
		ownsAsBackup := func(n api.GroupNode) bool {
			return n.Name == g.Owner && slices.Contains(n.VRRPBackupOf, instance) && !slices.Contains(n.NoVRRPMasterOf, instance)
		}
		switch {
		case slices.ContainsFunc(j.VRRP, followsPeer):
			peer = cmp.Or(peer, j.otherMaster(instance))
		case isWitness && slices.ContainsFunc(g.Nodes, ownsAsBackup):
			peer = "a VRRP router"
		default:
			return ""
		}
	}
	return peer
}
