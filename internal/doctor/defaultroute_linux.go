package doctor

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ErrPolicyRouting means that the main table has no default route, but that a routing rule leads to another table.
// A standby cannot look up the route of its replies there, because it lacks their source address.
var ErrPolicyRouting = errors.New("routing rules may choose another table")

// HasDefaultRoute looks up a reserved address (RFC 7600, RFC 5180), because a router's table is too large to list.
func HasDefaultRoute(six bool) (bool, error) {
	remote, family := "192.0.0.8", uint8(unix.AF_INET)
	if six {
		remote, family = "2001:2::1", unix.AF_INET6
	}
	_, err := netlink.RouteGet(netip.MustParseAddr(remote).AsSlice())
	if !errors.Is(err, unix.ENETUNREACH) && !errors.Is(err, unix.EHOSTUNREACH) {
		return err == nil, err
	}
	rules, err := firstRoutingRules(family)
	if err != nil {
		return false, fmt.Errorf("list routing rules: %w", err)
	}
	if slices.ContainsFunc(rules, leadsToOwnTable) {
		return false, ErrPolicyRouting
	}
	return false, nil
}

// firstRoutingRules reads only the first part of the dump, because a host of containers may have a rule for each.
func firstRoutingRules(family uint8) ([]syscall.NetlinkMessage, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	request := nl.NewNetlinkRequest(unix.RTM_GETRULE, unix.NLM_F_DUMP)
	request.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: family}})
	if _, err := unix.Write(fd, request.Serialize()); err != nil {
		return nil, err
	}
	buffer := make([]byte, 8<<10) // the most that the kernel puts into a first part
	n, err := unix.Read(fd, buffer)
	if err != nil {
		return nil, err
	}
	return syscall.ParseNetlinkMessage(buffer[:n])
}

// leadsToOwnTable reports whether a rule looks up a table that the operator has added. Its header has the layout of a route's.
func leadsToOwnTable(m syscall.NetlinkMessage) bool {
	if m.Header.Type != unix.RTM_NEWRULE || len(m.Data) < unix.SizeofRtMsg {
		return false
	}
	rule, builtIn := nl.DeserializeRtMsg(m.Data), []uint8{unix.RT_TABLE_LOCAL, unix.RT_TABLE_MAIN, unix.RT_TABLE_DEFAULT}
	return rule.Type == unix.FR_ACT_TO_TBL && !slices.Contains(builtIn, rule.Table)
}
