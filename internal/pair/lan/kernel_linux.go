package lan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/vip"
)

// The routes to these reserved addresses (RFC 7600, RFC 5180) are the default routes. Nothing is
// sent to them. Listing all routes instead would take seconds on a router with a full table.
var remote = []netip.Addr{netip.MustParseAddr("192.0.0.8"), netip.MustParseAddr("2001:2::1")}

// A Kernel is the Network of a Linux machine.
type Kernel struct {
	// Links returns the machine's interfaces. It must not block.
	Links func() []vip.Link
	// OfPair reports whether an address is virtual, or is that of either node.
	OfPair func(netip.Addr) bool
	// IsVirtual reports whether an address is virtual.
	IsVirtual func(netip.Addr) bool
}

// link returns an interface on which neighbours can be asked.
func (k Kernel) link(name string) (vip.Link, error) {
	links := k.Links()
	i := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == name })
	switch {
	case i < 0 || !links[i].Running:
		return vip.Link{}, fmt.Errorf("interface %s is down", name)
	case len(links[i].MAC) != 6 || links[i].NoARP:
		return vip.Link{}, fmt.Errorf("interface %s does not use ARP", name)
	}
	return links[i], nil
}

// MACs implements Network.
func (k Kernel) MACs() (out []string) {
	for _, l := range k.Links() {
		if len(l.MAC) == 6 {
			out = append(out, l.MAC.String())
		}
	}
	return out
}

// Gateway implements Network.
func (k Kernel) Gateway(setting string, targets []Target) (Gateway, error) {
	if setting == state.NoGateway {
		return Gateway{Link: targets[0].Link}, nil
	}
	for _, t := range targets {
		l, err := k.link(t.Link)
		if err != nil {
			return Gateway{}, err
		}
		addr, err := gatewayOn(l, setting)
		switch {
		case err != nil:
			return Gateway{}, err
		case k.OfPair(addr):
			return Gateway{}, fmt.Errorf("the gateway %s is an address of the pair itself; name another host on the LAN: tiebreak lan gateway ADDRESS", addr)
		case addr.IsValid():
			return Gateway{Link: l.Name, Addr: addr, Source: k.source(l, addr)}, nil
		}
	}
	if setting != "" {
		return Gateway{}, fmt.Errorf("the gateway %s is not in a subnet of this machine on %s", setting, targets[0].Link)
	}
	return Gateway{}, fmt.Errorf("interface %s has no default gateway; name a host on that LAN: tiebreak lan gateway ADDRESS", targets[0].Link)
}

// gatewayOn returns the configured or default gateway if it is on the link, or the zero value.
func gatewayOn(l vip.Link, setting string) (netip.Addr, error) {
	if setting != "" {
		addr, err := netip.ParseAddr(setting)
		if err != nil || !slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Contains(addr) }) {
			return netip.Addr{}, err
		}
		return addr, nil
	}
	for _, to := range remote {
		routes, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{OifIndex: l.Index})
		if err != nil && !noRoute(err) {
			return netip.Addr{}, fmt.Errorf("find the default gateway on %s: %w", l.Name, err)
		}
		for _, r := range routes {
			if addr, ok := netip.AddrFromSlice(r.Gw); ok && r.LinkIndex == l.Index {
				return addr.Unmap(), nil
			}
		}
	}
	return netip.Addr{}, nil
}

// noRoute reports whether a lookup failed because the family is disabled or has no usable route.
func noRoute(err error) bool {
	return slices.ContainsFunc([]error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EOPNOTSUPP, unix.EINVAL, unix.EACCES}, func(e error) bool { return errors.Is(err, e) })
}

// source returns this machine's own address in the gateway's subnet, or the zero value.
func (k Kernel) source(l vip.Link, gateway netip.Addr) netip.Addr {
	for _, a := range l.Addresses {
		if a.Prefix.Contains(gateway) && !k.IsVirtual(a.Prefix.Addr()) {
			return a.Prefix.Addr()
		}
	}
	return netip.Addr{}
}
