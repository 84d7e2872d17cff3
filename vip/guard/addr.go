package guard

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// An IPv6 link-local address is a different address on each link (RFC 4291 2.5.6). This package
// identifies one by its zone, which holds the interface index, as in fe80::1%2. Other addresses
// have no zone.

func isLinkLocal(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() }

// canonical returns a in the form that this package uses as a key.
func canonical(a netip.Addr) netip.Addr {
	if a = a.Unmap(); !isLinkLocal(a) {
		return a.WithZone("")
	}
	return a
}

// onLink converts an address listed by the kernel on an interface to canonical form.
func onLink(ip net.IP, ifindex int) (a netip.Addr, ok bool) {
	a, ok = netip.AddrFromSlice(ip)
	if a = a.Unmap(); isLinkLocal(a) {
		a = a.WithZone(strconv.Itoa(ifindex))
	}
	return a, ok
}

// linkOf returns the interface index of a link-local address, or 0 if it is unknown.
func linkOf(a netip.Addr) uint32 {
	n, err := strconv.ParseUint(a.Zone(), 10, 31)
	if err != nil {
		return 0
	}
	return uint32(n)
}

// checkAddr returns an error if a cannot be armed.
func checkAddr(a netip.Addr) error {
	switch {
	case !a.IsValid() || a.IsUnspecified() || a.IsMulticast():
		return fmt.Errorf("%v is not a unicast address", a)
	case !isLinkLocal(a):
		return nil
	case linkOf(a) == 0:
		return fmt.Errorf("link-local address %v has no interface index as its zone", a)
	case binary.NativeEndian.Uint32(a.AsSlice()[keyLink:]) != 0:
		return fmt.Errorf("link-local address %v is not in fe80::/64 (RFC 4291 2.5.6)", a)
	}
	return nil
}

// keyLink is the offset of the interface index in the key of a link-local address. The address
// itself is zero at that offset.
const keyLink = 4

// keyOf returns the key of an address in the eBPF address map.
func keyOf(a netip.Addr) [16]byte {
	key := a.As16()
	if isLinkLocal(a) {
		binary.NativeEndian.PutUint32(key[keyLink:], linkOf(a))
	}
	return key
}

// addrOf is the inverse of keyOf.
func addrOf(key [16]byte) netip.Addr {
	a := netip.AddrFrom16(key).Unmap()
	if !isLinkLocal(a) {
		return a
	}
	link := binary.NativeEndian.Uint32(key[keyLink:])
	binary.NativeEndian.PutUint32(key[keyLink:], 0)
	if a = netip.AddrFrom16(key); link != 0 { // older versions stored no index
		a = a.WithZone(strconv.Itoa(int(link)))
	}
	return a
}

// among returns the entries of a kernel listing that match a. A link-local address without a zone
// can match on several interfaces.
func among(listed map[netip.Addr]bool, a netip.Addr) (out []netip.Addr) {
	if a = canonical(a); !isLinkLocal(a) || a.Zone() != "" {
		if listed[a] {
			out = append(out, a)
		}
		return out
	}
	for there := range listed {
		if there.WithZone("") == a {
			out = append(out, there)
		}
	}
	return out
}
