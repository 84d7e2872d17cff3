package server

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
)

func (srv *Server) servicesOf(t GroupView) []string {
	return service.Of(t.State().Instances, srv.file(), srv.Node.LastKnownState())
}

// serviceStop says what the stop of a service on this node must wait for.
func (srv *Server) serviceStop(ctx context.Context, in api.ServiceStopRequest) (out api.ServiceStop, _ error) {
	if srv.Services == nil {
		return out, nil
	}
	srv.Services.Refresh() // the request may have overtaken the event of the marker
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if !slices.Contains(srv.trackedServices(), in.Service) {
		return out, nil
	}
	// The turn is read before and after the rest, so that no change of another node's report falls between them.
	takeTurn := func() {
		after, early := srv.Turn(srv.Services.States([]string{in.Service}, nil)[0])
		out.After, out.Moving = cmp.Or(after, out.After), out.Moving || early
	}
	takeTurn()
	for _, t := range srv.groups() {
		if !slices.Contains(srv.servicesOf(t), in.Service) {
			continue
		}
		if service.OutwaitsRestart(t.State().Instances, srv.file(), srv.Node.LastKnownState())(in.Service) {
			srv.Services.Explain(ctx, in.Service) // a restart moves nothing
		}
		if view := t.Owner.View(); !view.Owning && !t.Group.Status().Leading {
			serves := !srv.Services.States([]string{in.Service}, nil)[0].Failed()
			out.Delivering = out.Delivering || serves && srv.awaitsProvider(t, confirmedOrFailed)
		} else if !view.Postponed {
			down := health.GroupReport{Services: srv.Services.Ranking(t.State().Instances)}.Failures().Down()
			out.Moving = out.Moving || slices.ContainsFunc(srv.electable(t, t.Group), func(n policy.Node) bool {
				eligible, _ := policy.Eligible(n)
				return eligible && !n.Self && len(n.Failures.Down()) < len(down)
			})
		}
		// Draining begins before the ownership ends, so it is read second.
		if p := srv.Connections.Progress(t.ID); p.Busy && srv.Connections.OtherServes(t.ID) {
			out.Draining, out.Connections = true, out.Connections+p.Draining
			if i := slices.IndexFunc(p.Reloads, func(r api.ProxyReload) bool { return r.Service == in.Service }); i >= 0 {
				out.Reload = p.Reloads[i]
			}
		}
	}
	if takeTurn(); !out.Moving {
		srv.Services.Explain(ctx, in.Service)
	}
	if out == (api.ServiceStop{}) {
		srv.Services.Release(in.Service)
	}
	return out, nil
}

func tracksAny(tracked, instances []string) bool {
	return slices.ContainsFunc(instances, func(one string) bool { return slices.Contains(tracked, one) })
}

// trackedServices returns the services of all groups, sorted.
func (srv *Server) trackedServices() (names []string) {
	for _, t := range srv.groups() {
		names = append(names, srv.servicesOf(t)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// serviceCaveats names the tracked services and the checks whose state says little, and the services that a boot leaves stopped.
func (srv *Server) serviceCaveats(ctx context.Context) (out []doctor.Problem) {
	names := srv.trackedServices()
	for _, name := range names {
		if why, fix := srv.Services.Caveat(ctx, name); why != "" && !tracksAny(names, srv.Services.Wrapped(name)) {
			out = append(out, doctor.Problem{Seen: "service " + name + ": " + why, Do: fix})
		}
	}
	file := srv.file()
	for _, name := range names {
		if u, err := srv.Services.Manager.Show(ctx, name); err == nil && u.SkipsBoot() && !service.HookControls(file, name) { // Caveat reports err
			out = append(out, doctor.Problem{Seen: "service " + name + " will not start at the next boot", Do: "on that node, run: systemctl enable " + name})
		}
	}
	for _, s := range file.Scripts {
		ip, named := s.NamedAddress(func(ip netip.Addr) bool { return placement.IsVirtual(ip, file, srv.Node.LastKnownState()) })
		if named && file.Tracks(s) {
			seen := fmt.Sprintf("vrrp_script %s names the virtual address %s; %s", s.Name, ip, config.SelfCheckRisk)
			out = append(out, doctor.Problem{Seen: seen, Do: config.SelfCheckFix})
		}
	}
	return out
}

// cleanServices makes another member's services safe to display.
func cleanServices(all []api.Service) (out []api.Service) {
	for _, s := range all {
		s.Name, s.Error, s.Detail = display.Clean(s.Name), display.Clean(s.Error), display.Clean(s.Detail)
		s.Unbound = display.Clean(s.Unbound)
		s.Cause = api.ServiceCause(display.Clean(string(s.Cause)))
		out = append(out, s)
	}
	return out
}

// servicesIn returns the services that a node tracks for any of the groups, each once.
func servicesIn(groups []api.Group, node string) (all []api.Service) {
	for _, g := range groups {
		if i := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Name == node }); i >= 0 {
			all = append(all, g.Nodes[i].Services...)
		}
	}
	slices.SortStableFunc(all, func(a, b api.Service) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b api.Service) bool { return a.Name == b.Name })
}
