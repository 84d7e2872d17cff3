package verdict

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/config"
)

// The rules in this file ask whether the servers behind the addresses work. On an owner, a failure is an outage.

// ServiceOutage reports whether a problem is an outage of the owner's service, and not of an address.
func ServiceOutage(p api.Problem) bool {
	return p.Code == ownerServiceDown.code || PortOutage(p)
}

// PortOutage reports whether a problem is such an outage that the knocks have found.
func PortOutage(p api.Problem) bool { return p.Code == ownerPortClosed.code }

func trackedServices(j *judge) {
	for _, g := range j.Groups {
		for _, n := range g.Nodes {
			if !j.member(n.Name).Alive {
				continue
			}
			for _, s := range n.Services {
				j.judgeService(g, n.Name, s)
			}
			for _, p := range n.Ports {
				j.judgePort(g, n, p)
			}
		}
	}
}

func (j *judge) judgeService(g api.Group, node string, s api.Service) {
	kind, where, peer := serviceDown, node, j.peerServing(g)
	if node == g.Owner && peer == "" && !j.servedByPredecessor(g) {
		kind, where = ownerServiceDown, "the owner "+node
	}
	text, fix := fmt.Sprintf("service %s is down on %s", s.Name, where), hint.Run("on "+node+", run", "systemctl enable --now "+s.Name)
	switch {
	case s.Full:
		kind, text = serviceFull, fmt.Sprintf("new clients wait for service %s on %s: it is busy, full or blocked", s.Name, where)
		fix = hint.Plain("look at its load, and its limit of connections or workers").Run("only --check moves the addresses for this, see", "raftvip set --help")
	case s.State != api.ServiceDown && s.ReloadFailed:
		kind, text = serviceReloadFailed, fmt.Sprintf("the last reload of service %s has failed on %s, so its next start may fail too", s.Name, node)
		fix = hint.Say(`on %s, correct what "journalctl -u %s" shows`, node, s.Name).Run("then run there", "systemctl reload "+s.Name)
	case s.State != api.ServiceDown:
		return
	case s.Error != "":
		text, fix = fmt.Sprintf("service %s cannot be tracked on %s", s.Name, where), hint.Say("%s; fix that on %s, or track another service", s.Error, node)
	case s.Unbound != "":
		text += ": it cannot listen on " + s.Unbound + " without ip_nonlocal_bind"
		fix = hint.Run("in a root shell on every node, run", s.BindCommand())
	case s.Cause == api.ServiceFailed:
		text, fix = fmt.Sprintf("check %s fails on %s (%s)", s.Name, where, s.Detail), hint.Say("see the log of that server on %s", node)
	case s.Cause == api.ServiceHung:
		text = fmt.Sprintf("service %s hangs on %s: its processes are stopped or frozen", s.Name, where)
		fix = hint.Run("on "+node+", end any debugger, and run", fmt.Sprintf("systemctl thaw %s; systemctl kill --signal CONT %[1]s", s.Name))
	case s.Cause == api.ServiceCrashed: // "start" does nothing if the unit has stayed active
		text += ": it crashed or failed to start"
		fix = hint.Run(fmt.Sprintf(`on %s, correct what "journalctl -n 30 -u %s" shows; then run`, node, s.Name), "systemctl restart "+s.Name)
	case s.Cause == api.ServiceShutDown, s.Cause == api.ServiceStarting, s.Cause == api.ServiceRestarted: // no command helps
		text, fix = text+": it "+s.Cause.Phrase(), noFix
	case s.Cause != "":
		text += ": it " + s.Cause.Phrase()
	}
	if peer != "" {
		fix = j.besideMasterHook(node, s, fix)
	}
	p := j.Add(kind, node, "%s", text)
	p.Groups, p.Fix = []string{g.Name}, fix
}

func (j *judge) judgePort(g api.Group, n api.GroupNode, port api.Port) {
	if port.State != api.PortClosed {
		return
	}
	kind, node, where := portClosed, n.Name, n.Name
	if node == g.Owner {
		where = "the owner " + node
	}
	// If the nodes of a pair miss each other on a LAN, the link of the knocking one may be the one that has failed.
	lanInDoubt := j.Tiebreak != nil && j.Tiebreak.Mode == string(state.TiebreakLAN) && !j.Tiebreak.Ready
	// A port that is closed alone may be one for administrators.
	someAnswer := port.Partly || slices.ContainsFunc(n.Ports, func(p api.Port) bool { return p.State == api.PortOpen })
	if node == g.Owner && !someAnswer && !lanInDoubt {
		kind = ownerPortClosed
	}
	p := j.Add(kind, node, "port %d of %s on %s has stopped answering %s: %s", port.Number, port.Host, where, port.From, port.Detail)
	p.Groups = []string{g.Name}
	p.Fix = hint.Say("check the firewalls of %s and %s", node, port.From).Run("if the port is closed to "+port.From+" on purpose, run", acceptClosed(port))
}

// failedServers names the untracked services that a node would need as the owner, and that have failed there.
func failedServers(j *judge) {
	for _, m := range j.facts.Members {
		for _, g := range j.facts.Groups {
			for _, s := range g.Members[m.ID].FailedServers {
				if !m.Alive || state.CheckService(s.Service) != nil { // the name goes into a command
					continue
				}
				p := j.Add(serviceDown, m.Name, "service %s has failed on %s, and clients need it on %s", s.Service, m.Name, s.At)
				p.Groups = []string{g.Name}
				p.Fix = hint.Say(`if it is not meant to run on %s, run "systemctl reset-failed %s" there, and otherwise read "journalctl -n 30 -u %[2]s"`, m.Name, s.Service).
					Run("if it cannot bind the address, in a root shell on every node, run", api.Service{Name: s.Service, Unbound: s.At.String()}.BindCommand())
			}
		}
	}
}

// wrappers names the tracked units that only start others, unless something else would notice the death of their servers.
func wrappers(j *judge) {
	hasScripts := func(in *config.Instance) bool { return len(in.TrackScripts)+len(in.TrackProcesses) > 0 }
	if s := j.facts.State.Settings; s.Check != "" || s.Require != "" || slices.ContainsFunc(j.facts.File.Instances, hasScripts) {
		return
	}
	for _, w := range j.facts.Wrappers {
		j.Add(serviceWrapper, j.Node.Name, "service %s is a wrapper: %s", w.Service, w.Why).Fix = hint.Plain(w.Fix)
	}
}
