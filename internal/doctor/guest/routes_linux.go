package guest

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// GoogleProtocol marks the routes of Google's guest agent.
const GoogleProtocol = 66

// GoogleRoutes returns the destinations for which Google's guest agent has added a local route. The
// machine answers for them without having an address.
func GoogleRoutes() (all []netip.Prefix, err error) {
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_LOCAL, Protocol: GoogleProtocol},
		netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return nil, fmt.Errorf("list the local routes: %w", err)
	}
	for _, r := range routes {
		if p, err := netip.ParsePrefix(r.Dst.String()); err == nil {
			all = append(all, p)
		}
	}
	return all, nil
}
