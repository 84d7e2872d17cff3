package server

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
)

// virtualRouters is the status of all instances that speak VRRP on this node.
func (srv *Server) virtualRouters() []api.VirtualRouter {
	out := srv.routersHere()
	for i := range out {
		out[i].Check = srv.checkOf(out[i].Instance)
	}
	return out
}

// routersHere is virtualRouters without the checks.
func (srv *Server) routersHere() []api.VirtualRouter {
	names := make(map[netip.Addr]string)
	if srv.Node != nil {
		names = speakerNames(srv.Node.LastKnownState(), srv.reports())
	}
	var out []api.VirtualRouter
	for _, r := range srv.Daemon.Routers() {
		out = append(out, r.Status(names)...)
	}
	slices.SortStableFunc(out, func(a, b api.VirtualRouter) int { return cmp.Compare(a.Instance, b.Instance) })
	return out
}

// speakerNames maps the VRRP source addresses of the members to their names.
func speakerNames(s *state.State, reports map[string]health.Seen) map[netip.Addr]string {
	out := make(map[netip.Addr]string)
	for id, h := range reports {
		for _, v := range h.VRRP {
			out[v.Source] = s.Nodes[id].Name
		}
	}
	return out
}
