package server

import (
	"fmt"

	"github.com/raftvip/raftvip/internal/doctor"
)

// localRouteProblems names the routes that make this node answer for a virtual address as a standby. The
// guard silences them only on the address's own link, and only while it is in the kernel.
func (srv *Server) localRouteProblems() (out []doctor.Problem) {
	for _, addr := range srv.Node.Known().VirtualAddresses() {
		if route, found := srv.Host.LocalRoute(addr); found {
			out = append(out, doctor.Problem{
				Serious: true, Seen: fmt.Sprintf("a route of type local covers %s, so as a standby this node answers for it wherever the guard does not reach, as for its own programs", addr),
				Do: "ip route del " + route,
			})
		}
	}
	return out
}
