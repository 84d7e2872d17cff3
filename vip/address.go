package vip

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/sys/addrmark"
	"github.com/raftvip/raftvip/internal/vipaddr"
)

// AddrProtocol is the address protocol number (IFA_PROTO, Linux 5.18) of every address that raftvip
// adds. It proves that an address is raftvip's, and never changes.
const AddrProtocol = addrmark.Protocol

// An Address is a wanted virtual address, resolved to an interface.
type Address struct {
	// Prefix is the address with its configured prefix length.
	Prefix netip.Prefix
	// Link is the name of the interface.
	Link string
	// Base is the parent interface of Link if Link has a virtual MAC address. The machine's
	// addresses on Base count as being on Link. OnDemand means that Link is up only while this node
	// owns the address.
	Base     string
	OnDemand bool
	// Broadcast is the IPv4 broadcast address, or invalid for none. See
	// ParseBroadcast.
	Broadcast netip.Addr
	// Scope is the IPv4 address scope (rtnetlink(7)); 0 is global. The kernel derives the scope of
	// an IPv6 address from the address. See ParseScope.
	Scope uint8
	// Label is the IPv4 label (interface alias), shorter than 16 bytes, or empty.
	Label string
	vipaddr.Options
	// Deprecated keeps an IPv6 address deprecated even if the link has no other one in its prefix.
	Deprecated bool
	// Schedule says when to announce the address. The zero value selects Wanted.Schedule.
	Schedule Schedule
}

// Carrier returns the interface through which the address reaches its network: Base if set,
// otherwise Link. A Link with a Base may be down or missing while this node does not own.
func (a Address) Carrier() string { return cmp.Or(a.Base, a.Link) }

func (a Address) String() string { return a.Prefix.String() + " dev " + a.Link }

// Addr returns the IP address. An IPv6 link-local address is a different address on each link (RFC
// 4291 2.5.6), so it has the interface name as its zone.
func (a Address) Addr() netip.Addr { return addrOn(a.Prefix.Addr(), a.Link) }

func addrOn(ip netip.Addr, link string) netip.Addr {
	if isLinkLocal(ip) {
		return ip.WithZone(link)
	}
	return ip
}

func isLinkLocal(ip netip.Addr) bool { return ip.Is6() && ip.IsLinkLocalUnicast() }

// guardAddr returns an address in the form that a Guard expects.
func guardAddr(ip netip.Addr, link int) netip.Addr {
	if isLinkLocal(ip) {
		return ip.WithZone(strconv.Itoa(link))
	}
	return ip
}

// key identifies an address: the same IP may be wanted on two links.
func (a Address) key() key { return key{link: a.Link, ip: a.Prefix.Addr()} }

type key struct {
	link string
	ip   netip.Addr
}

// samePlacing reports whether a and b have the same kernel configuration. It ignores the
// announcement schedule and NoTrack.
func (a Address) samePlacing(b Address) bool {
	a.Schedule, b.Schedule = Schedule{}, Schedule{}
	a.NoTrack, b.NoTrack = false, false
	return a == b
}

// A Schedule says when an owned address is announced. It corresponds to keepalived's garp_master_*
// settings, except that the refresh is on by default.
type Schedule struct {
	// Repeat is the number of announcements in a burst. A burst is sent on takeover, and whenever
	// the neighbours' caches may have become stale.
	Repeat int
	// Delay is the time until the second burst; 0 means no second burst.
	Delay time.Duration
	// Refresh is the interval of further announcements; 0 means none.
	Refresh time.Duration
	// RefreshRepeat is the number of announcements per refresh.
	RefreshRepeat int
	// Interval and GNAInterval are the minimum gaps between two gratuitous ARPs, and between two
	// neighbour advertisements, on one interface.
	Interval    time.Duration
	GNAInterval time.Duration
	// Quiet disables announcements, for networks that deliver the address by other means than ARP.
	Quiet bool
}

// DefaultSchedule returns a schedule of 5 announcements at once and again after 5 s, as in
// keepalived, and then one every 60 s, which keepalived does not send.
func DefaultSchedule() Schedule {
	return Schedule{Repeat: 5, Delay: 5 * time.Second, Refresh: time.Minute, RefreshRepeat: 1}
}

// gap returns the minimum time between two announcements of addr's family.
func (s Schedule) gap(addr netip.Addr) time.Duration {
	if addr.Is4() {
		return s.Interval
	}
	return s.GNAInterval
}

// kernelForm returns how a is configured in the kernel.
//
// The address has its configured prefix length, as under keepalived. If the machine routes the
// subnet already, the address brings no prefix route, which would make it the source of the
// machine's traffic; an IPv4 secondary never brings one. An IPv4 address becomes a host address
// only where the kernel would otherwise choose it as a source, or refuse its scope.
//
// IPv6 addresses skip duplicate address detection, which would delay the takeover by a second and
// fail while the previous owner still has the address. Their preferred lifetime is 0 unless
// configured otherwise, or they would become the source of all outgoing IPv6 traffic.
func (a Address) kernelForm(c cover, lifetime time.Duration) KernelAddress {
	k := KernelAddress{
		Prefix:    a.Prefix,
		Protocol:  AddrProtocol,
		Lifetime:  lifetime,
		Broadcast: a.Broadcast,
		Scope:     a.Scope,
		Label:     a.Label,
	}
	switch {
	case a.Peer.IsValid():
		k.Prefix, k.Peer = netip.PrefixFrom(a.Prefix.Addr(), a.Peer.Bits()), a.Peer.Addr()
	case c == uncovered, a.Prefix.Addr().Is4() && (c == sameSubnet || a.Prefix.IsSingleIP()):
	case a.Prefix.Addr().Is6(), c == routed && a.Scope == 0:
		k.NoPrefixRoute = true
	default:
		k.Prefix = netip.PrefixFrom(a.Prefix.Addr(), a.Prefix.Addr().BitLen())
		k.NoPrefixRoute = true
	}
	k.NoPrefixRoute = k.NoPrefixRoute || a.NoPrefixRoute
	if a.Prefix.Addr().Is6() {
		k.NoDAD, k.Deprecated, k.Home, k.ManageTemporary = true, !a.Preferred, a.Home, a.ManageTemporary
		k.Broadcast, k.Scope, k.Label = netip.Addr{}, 0, ""
	}
	k.Subnet = k.subnet()
	return k
}

// standsForItsPrefix reports whether a is the only address of its IPv6 prefix on the link, as on a router.
// It is then not deprecated, because dnsmasq passes that state on to the clients of the prefix.
func (a Address) standsForItsPrefix(c cover) bool {
	return c == uncovered && !a.Deprecated && !a.Prefix.IsSingleIP() && !a.Peer.IsValid() && !a.Prefix.Addr().IsLinkLocalUnicast()
}

// StaticForm returns the kernel form of a as one of the machine's own addresses: with the
// configured prefix, no lifetime, and the given protocol number.
func (a Address) StaticForm(protocol uint8) KernelAddress {
	k := a.kernelForm(uncovered, 0)
	k.Protocol = protocol
	return k
}

// ParseScope parses an address scope as written in a configuration file: "" or "global", "site",
// "link", "host", "nowhere", or 0 to 255 (RT_SCOPE_* in rtnetlink(7)).
func ParseScope(s string) (uint8, error) {
	switch s {
	case "", "global":
		return 0, nil
	case "site":
		return 200, nil
	case "link":
		return 253, nil
	case "host":
		return 254, nil
	case "nowhere":
		return 255, nil
	}
	n, err := strconv.ParseUint(s, 0, 8)
	if err != nil {
		return 0, fmt.Errorf("scope %q: must be global, site, link, host, nowhere or 0 to 255", s)
	}
	return uint8(n), nil
}

// ParseBroadcast parses the broadcast address of prefix as written in a configuration file: "" or
// "-" for none, "+" for the last address of the subnet, or an IPv4 address.
func ParseBroadcast(s string, prefix netip.Prefix) (netip.Addr, error) {
	if s == "" || s == "-" {
		return netip.Addr{}, nil
	}
	if !prefix.Addr().Is4() {
		return netip.Addr{}, fmt.Errorf("broadcast %q: %s is not an IPv4 address", s, prefix.Addr())
	}
	if s == "+" {
		if prefix.Bits() > 30 { // RFC 3021: no broadcast address in a /31
			return netip.Addr{}, nil
		}
		b := prefix.Addr().As4()
		for i := prefix.Bits(); i < 32; i++ {
			b[i/8] |= 1 << (7 - i%8)
		}
		return netip.AddrFrom4(b), nil
	}
	a, err := netip.ParseAddr(s)
	if err != nil || !a.Is4() {
		return netip.Addr{}, fmt.Errorf("broadcast %q: must be +, - or an IPv4 address", s)
	}
	return a, nil
}
