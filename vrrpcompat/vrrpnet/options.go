package vrrpnet

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// trafficClass is the TOS of IPv4 and the traffic class of IPv6 as keepalived
// sends them: precedence "internetwork control".
const trafficClass = 0xc0

// Options say where and how a virtual router sends and receives advertisements.
type Options struct {
	// Interface is the interface for advertisements. It may be empty for a unicast router with a
	// Source, and is then the interface that has that address.
	Interface string
	// VRF is the VRF in which to look for Source, or "" for any.
	VRF string
	// IPv6 selects the address family.
	IPv6 bool
	// VRID is the virtual router's number, 1 to 255.
	VRID uint8
	// Group is the multicast address; default vrrpcompat.Group4 or Group6.
	Group netip.Addr
	// Source is the address to send from (mcast_src_ip, unicast_src_ip). The machine must have it.
	// The default for IPv4 is the interface's primary address. The default for IPv6 is its
	// link-local address, or its first global address if a peer is not link-local.
	Source netip.Addr
	// Virtual are the virtual addresses, which are never chosen as Source.
	Virtual []netip.Addr
	// IsVirtual, if not nil, reports whether an address belongs to another virtual router on this
	// machine. Such an address is never the source either.
	IsVirtual func(netip.Addr) bool `json:"-"`
	// Peers, if any, receive advertisements by unicast instead of the multicast group.
	Peers []netip.Addr
	// TTL is the TTL or hop limit for unicast, 1 to 255. 0 means 255, and [SystemTTL] the kernel's
	// default.
	TTL int
	// VMAC, if not nil, creates an interface with the virtual router's MAC address.
	VMAC *VMAC
	// IgnoreCarrier treats the interface as usable even if it is down or has no carrier
	// (dont_track_primary).
	IgnoreCarrier bool
}

// SystemTTL selects the kernel's default TTL (IP_TTL in ip(7)).
const SystemTTL = -1

// VMAC describes the interface with the virtual router's MAC address. It is a macvlan in private
// mode on Options.Interface.
type VMAC struct {
	// Name is the interface name. As in keepalived, the default is PREFIX.VRID, or the next free
	// name. An empty Prefix means keepalived's default prefix.
	Name, Prefix string
	// Address is the MAC address; default the virtual router's (RFC 9568, 7.3).
	Address net.HardwareAddr
	// TransmitBase sends from the base interface and its MAC address (vmac_xmit_base). Unicast
	// advertisements are always sent that way.
	TransmitBase bool
}

// errOptions is wrapped by every error about what Options say.
var errOptions = errors.New("invalid VRRP options")

// ready returns the options with defaults filled in, or every reason why they
// cannot work.
func (o Options) ready() (Options, error) {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{errOptions}, args...)...))
	}
	family := "IPv4"
	if o.IPv6 {
		family = "IPv6"
	}
	ours := func(a netip.Addr) bool { return a.Is4() != o.IPv6 && !a.Is4In6() }

	if o.VRID == 0 {
		bad("VRID 0: must be 1 to 255")
	}
	if o.Interface == "" && (len(o.Peers) == 0 || !o.Source.IsValid()) {
		bad("no interface: may be left out only with unicast peers and a source address")
	}
	if len(o.Interface) > maxInterfaceName {
		bad("interface %q: at most %d characters", o.Interface, maxInterfaceName)
	}
	if !o.Group.IsValid() {
		o.Group = vrrpcompat.Group4
		if o.IPv6 {
			o.Group = vrrpcompat.Group6
		}
	}
	if !ours(o.Group) || !o.Group.IsMulticast() || o.Group.Zone() != "" {
		bad("group %v: must be an %s multicast address", o.Group, family)
	}
	if o.Source.IsValid() && (!ours(o.Source) || o.Source.IsMulticast() || o.Source.IsUnspecified() || o.Source.Zone() != "") {
		bad("source %v: must be an %s unicast address", o.Source, family)
	}
	if o.Source.IsValid() && slices.Contains(o.Virtual, o.Source) {
		bad("source %v: must not be a virtual address", o.Source)
	}
	if o.TTL < SystemTTL || o.TTL > 255 {
		bad("unicast TTL %d: must be 1 to 255", o.TTL)
	}
	if o.TTL == 0 {
		o.TTL = 255
	}
	o.Peers = slices.Clone(o.Peers)
	for i, p := range o.Peers {
		if !ours(p) || p.IsMulticast() || p.IsUnspecified() || p.Zone() != "" {
			bad("peer %v: must be an %s unicast address", p, family)
		}
		if slices.Contains(o.Peers[:i], p) {
			bad("peer %v: named twice", p)
		}
	}
	o.Virtual = slices.Clone(o.Virtual)
	if o.VMAC != nil {
		v := *o.VMAC
		o.VMAC = &v
		if len(v.Name) > maxInterfaceName {
			bad("virtual MAC interface %q: at most %d characters", v.Name, maxInterfaceName)
		}
		if v.Name != "" && v.Name == o.Interface {
			bad("virtual MAC interface %q: is the base interface", v.Name)
		}
	}
	return o, errors.Join(errs...)
}

// maxInterfaceName is IFNAMSIZ without the end mark (netdevice(7)).
const maxInterfaceName = 15

// speaksAs tells whether two routers use the same sockets and destinations.
func (o Options) speaksAs(p Options) bool {
	return o.Group == p.Group && o.TTL == p.TTL && slices.Equal(o.Peers, p.Peers)
}

// unicast tells whether there are peers, so that the group is not used.
func (o Options) unicast() bool { return len(o.Peers) > 0 }

// transmitsVMAC reports whether advertisements are sent from the virtual MAC. Unicast ones never
// are, because the peer would map this machine's own address to the virtual MAC.
func (o Options) transmitsVMAC() bool {
	return o.VMAC != nil && !o.VMAC.TransmitBase && !o.unicast()
}

// mac returns the virtual router's MAC address (RFC 9568 section 7.3), unless another one
// is wanted.
func (o Options) mac() net.HardwareAddr {
	if o.VMAC != nil && o.VMAC.Address != nil {
		return o.VMAC.Address
	}
	return vmac.Address(o.VRID, o.IPv6)
}

// vmac is the interface that VMAC asks for.
func (o Options) vmac() vmac.Spec {
	names := []string{o.VMAC.Name}
	if o.VMAC.Name == "" {
		names = vmac.Names(cmp.Or(o.VMAC.Prefix, vmac.DefaultPrefix), o.VRID, o.IPv6)
	}
	family := "IPv4"
	if o.IPv6 {
		family = "IPv6"
	}
	return vmac.Spec{Names: names, Address: o.mac(), Use: fmt.Sprintf("VRRP %s router %d", family, o.VRID)}
}
