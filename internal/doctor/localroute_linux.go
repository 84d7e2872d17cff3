package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/doctor/guest"
	"github.com/raftvip/raftvip/vip"
)

// LocalRoute finds a route that delivers an address to this machine, in the words of ip-route(8). It ignores
// the routes of interface addresses, virtual_routes, and those of Google's guest agent, which have their own
// finding. It asks for one route, because a router's table is too large to list.
func LocalRoute(addr netip.Addr) (route string, found bool) {
	routes, err := netlink.RouteGetWithOptions(addr.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
	if err != nil || len(routes) == 0 { // the address is unreachable
		return "", false
	}
	r, known := routes[0], []netlink.RouteProtocol{unix.RTPROT_KERNEL, vip.AddrProtocol, guest.GoogleProtocol}
	return fmt.Sprint("local ", r.Dst), r.Type == unix.RTN_LOCAL && !slices.Contains(known, r.Protocol)
}
