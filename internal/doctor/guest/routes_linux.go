package guest

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// GoogleProtocol marks the routes of Google's guest agent.
const GoogleProtocol = 66

// GoogleRoutes returns the destinations for which Google's guest agent has added a local route. The
// machine answers for them without having an address.
func GoogleRoutes() (all []netip.Prefix, err error) {
	socket, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("list the local routes: %w", err)
	}
	defer socket.Close()
	// With strict checking the kernel lists only the local table, and not all routes of a router. Linux 4.19 lacks it.
	_ = unix.SetsockoptInt(socket.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
		request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: socket}}
		request.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: family, Table: unix.RT_TABLE_LOCAL, Protocol: GoogleProtocol}})
		err := request.ExecuteIter(unix.NETLINK_ROUTE, unix.RTM_NEWROUTE, func(m []byte) bool {
			if to, found := googleDestination(m, family); found {
				all = append(all, to)
			}
			return true
		})
		if noSuchTable := errors.Is(err, unix.ENOENT); err != nil && !noSuchTable {
			return nil, fmt.Errorf("list the local routes: %w", err)
		}
	}
	return all, nil
}

// googleDestination repeats the kernel's filter. A kernel without IPv6 answers for that family with all others.
func googleDestination(m []byte, family uint8) (netip.Prefix, bool) {
	route := nl.DeserializeRtMsg(m)
	if route.Family != family || route.Table != unix.RT_TABLE_LOCAL || route.Protocol != GoogleProtocol {
		return netip.Prefix{}, false
	}
	attributes, _ := nl.ParseRouteAttr(m[unix.SizeofRtMsg:]) // a malformed list has no destination
	for _, a := range attributes {
		if ip, valid := netip.AddrFromSlice(a.Value); valid && a.Attr.Type == unix.RTA_DST {
			return netip.PrefixFrom(ip, int(route.Dst_len)), true
		}
	}
	return netip.Prefix{}, false
}
