package server

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

// This file finds applications that work on a LAN, and fail or lose data in a cloud.

// hookAdvice warns that notify_master may promote a database while the provider still delivers to the previous one.
func hookAdvice(file *config.Config, instances []state.Instance) []doctor.Problem {
	provider := file.ByProviderUnasked(instances)
	if provider == "" || !health.DutiesOf(file, instances).MasterHook {
		return nil
	}
	return []doctor.Problem{{
		Seen: "notify_master runs while the provider still delivers to the previous owner, so a single writer such as a database can lose acknowledged writes",
		Do: fmt.Sprintf(`on all nodes, write a block "cloud %s" with "driver %[1]s" and "fencing fast"; `+
			`if both nodes may serve at once, with "fencing provider" (docs/cloud/README.md#single-writers)`, provider),
	}}
}

// HookWarnings is hookAdvice for init and set.
func HookWarnings(file *config.Config, instances []state.Instance) []string {
	return warningsOf(hookAdvice(file, instances))
}

func warningsOf(problems []doctor.Problem) (warnings []string) {
	for _, p := range problems {
		warnings = append(warnings, p.Seen+"; "+p.Do)
	}
	return warnings
}

const (
	translatedText = "listens only on %s, but the provider delivers that address to one of the machine's own"
	translatedFix  = "let it listen on all addresses, as with bind :%d in HAProxy"
)

// findCloudListeners judges the ports that are bound to a cloud's address.
func (srv *Server) findCloudListeners(found *verdict.List, s *state.State) {
	file := srv.File.Config()
	if file.OnlyARP() {
		return
	}
	reports := srv.Reports.Seen()
	for _, t := range srv.Daemon.Groups() {
		translated, onLoopback := file.Translated(t.State().Instances), file.Delivered(t.State().Instances, config.ByProvider)
		for _, n := range s.SortedNodes() {
			h := reports[n.ID].In(t.ID)
			if p, misses := onlyOn(translated, h.Ports); misses && alive(h) && !h.NoKnock {
				kind := verdict.PortTranslated
				if h.Owning {
					kind = verdict.OwnerPortTranslated
				}
				problem := found.Add(kind, n.Name, "%s on %s "+translatedText, listenerOf(p), n.Name, netip.AddrPortFrom(p.Addr, p.Number))
				problem.Fix, problem.Groups = hint.Say(translatedFix, p.Number), []string{t.Name}
			} else if n.ID == srv.Node.Self().NodeID {
				findBindAtBoot(found, n.Name, onLoopback, h.Ports)
			}
		}
	}
}

func listenerOf(p service.Port) string { return cmp.Or(display.Clean(p.Service), "a server") }

// onlyOn returns a port that has a socket on a translated address, and none at which clients could arrive.
func onlyOn(translated []netip.Addr, ports []service.Port) (service.Port, bool) {
	for _, p := range ports {
		reachable := func(o service.Port) bool {
			return o.Number == p.Number && o.Addr.BitLen() == p.Addr.BitLen() && !o.Addr.IsLoopback() && !slices.Contains(translated, o.Addr)
		}
		if slices.Contains(translated, p.Addr) && !slices.ContainsFunc(ports, reachable) {
			return p, true
		}
	}
	return service.Port{}, false
}

// findBindAtBoot warns of a server on this node that may listen only thanks to the copy on lo.
func findBindAtBoot(found *verdict.List, node string, onLoopback []netip.Addr, ports []service.Port) {
	for _, p := range ports {
		if setting := sysctl.NonlocalBind(p.Addr.Is6()); slices.Contains(onLoopback, p.Addr) && sysctl.IsOff(setting) {
			found.Add(verdict.BindAtBoot, node, "%s on %s listens on %s without ip_nonlocal_bind, so it may fail at the next boot",
				listenerOf(p), node, netip.AddrPortFrom(p.Addr, p.Number)).Fix = hint.Run("in a root shell on each node, run", sysctl.Command(setting+"=1"))
			return
		}
	}
}

// cloudAdvice is for doctor. bound are the sockets on virtual addresses, of which the status judges only the tracked ones.
func (srv *Server) cloudAdvice(bound []netip.AddrPort) []doctor.Problem {
	file, s := srv.File.Config(), srv.Node.LastKnownState()
	out, translated, tracked := hookAdvice(file, s.Instances), file.Translated(s.Instances), srv.Services.Ports(s)
	for _, at := range bound {
		judged := slices.ContainsFunc(tracked, func(p service.Port) bool { return p.Number == at.Port() })
		if slices.Contains(translated, at.Addr()) && !judged {
			out = append(out, doctor.Problem{Seen: fmt.Sprintf("a socket "+translatedText, at), Do: fmt.Sprintf(translatedFix, at.Port())})
		}
	}
	return out
}

// fencingAdvice names the keyword with which a cloud's planned moves are no outage.
func (srv *Server) fencingAdvice() (out []doctor.Problem) {
	file := srv.File.Config()
	if file.SelectsWriter() || len(file.Delivered(srv.Node.LastKnownState().Instances, config.ByCloud)) == 0 {
		return nil
	}
	for _, c := range file.Clouds {
		if c.Fencing == "" {
			out = append(out, doctor.Problem{
				Seen: fmt.Sprintf("%s: with cloud %s, even a planned move is an outage until the provider has finished", c.Pos, c.Settings.Name),
				Do:   `write "fencing provider" in that block on all nodes, or "fencing fast" for a single writer such as a database (docs/cloud/README.md)`,
			})
		}
	}
	return out
}
