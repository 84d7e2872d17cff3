package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
)

// misboundSocket returns a socket of this node's tracked services that should probably be on a virtual address.
// Only doctor asks, because the NAT rules have the last word, and reading them is expensive.
func (sc *SelfCheck) misboundSocket() (service.Port, bool) {
	own := sc.View.Reports()[sc.Node.Self().NodeID]
	if sc.Services == nil || own.NoKnock || slices.ContainsFunc(own.All(), view.AwaitsMasterHook) {
		return service.Port{}, false
	}
	return clientpath.OffVirtual(sc.Services.Listening(), sc.View.File(), sc.Node.LastKnownState())
}

// drainProblems tests whether this node's connections could drain.
func (sc *SelfCheck) drainProblems(ctx context.Context) (out []doctor.Problem) {
	for _, why := range sc.Connections.Obstacles(ctx) {
		out = append(out, doctor.Problem{Seen: "a planned move would reset connections instead of draining them: " + why, Do: "remove the cause, or run: raftvip set --drain off (and remove drain_connections if a file has it)"})
	}
	return out
}

// proxySubjects lists this node's tracked proxies. A connection to a virtual address would reach the owner, so only
// an owner of all groups makes one. A site that has turned the knocks off gets no connection at all.
func (sc *SelfCheck) proxySubjects(ownsAll bool) (all []doctor.ProxySubject) {
	file, known := sc.View.File(), sc.Node.LastKnownState()
	connects := !settings.Node{Cluster: known.Settings, File: file}.NoKnock().Is
	var virtuals placement.Virtuals
	for _, name := range sc.View.TrackedServices() {
		dirs, isProxy := sc.Services.ProxyDirs(name)
		if !isProxy {
			continue
		}
		s := doctor.ProxySubject{Service: name, Dirs: dirs}
		for _, p := range sc.Services.Listening() {
			isHere := ownsAll || !virtuals.Has(p.Addr, file, known)
			if p.Service == name && connects && isHere {
				s.Ports = append(s.Ports, netip.AddrPortFrom(p.Addr, p.Number)) // Linux takes a wildcard for the loopback
			}
		}
		all = append(all, s)
	}
	return all
}

// serviceCaveats names the tracked services and the checks whose state says little, and the services that a boot leaves stopped.
func (sc *SelfCheck) serviceCaveats(ctx context.Context) (out []doctor.Problem) {
	names := sc.View.TrackedServices()
	for _, name := range names {
		if why, fix := sc.Services.Caveat(ctx, name); why != "" && !view.TracksAny(names, sc.Services.Wrapped(name)) {
			out = append(out, doctor.Problem{Seen: "service " + name + ": " + why, Do: fix})
		}
	}
	file := sc.View.File()
	for _, name := range names {
		if u, err := sc.Services.Manager.Show(ctx, name); err == nil && u.SkipsBoot() && !service.HookControls(file, name) { // Caveat reports err
			out = append(out, doctor.Problem{Seen: "service " + name + " will not start at the next boot", Do: "on that node, run: systemctl enable " + name})
		}
	}
	var virtuals placement.Virtuals
	for _, s := range file.Scripts {
		ip, named := s.NamedAddress(func(ip netip.Addr) bool { return virtuals.Has(ip, file, sc.Node.LastKnownState()) })
		if named && file.Tracks(s) {
			seen := fmt.Sprintf("vrrp_script %s names the virtual address %s; %s", s.Name, ip, config.SelfCheckRisk)
			out = append(out, doctor.Problem{Seen: seen, Do: config.SelfCheckFix})
		}
	}
	return out
}
