package server

import (
	"fmt"

	"github.com/raftvip/raftvip/internal/doctor"
)

// localRouteProblems names the routes that make this node answer for a virtual address as a standby. The
// guard covers only addresses that are on an interface.
func (srv *Server) localRouteProblems() (out []doctor.Problem) {
	for _, addr := range srv.Node.Known().VirtualAddresses() {
		if route, found := srv.Host.LocalRoute(addr); found {
			out = append(out, doctor.Problem{
				Serious: true, Seen: fmt.Sprintf("a route of type local covers %s, so this node answers for it even as a standby", addr),
				Do: "ip route del " + route,
			})
		}
	}
	return out
}
