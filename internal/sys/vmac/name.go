package vmac

import (
	"fmt"
	"net"
	"slices"
)

// DefaultPrefix begins the names of the interfaces (vmac_prefix).
const DefaultPrefix = "vrrp"

// Address returns the virtual MAC address of a virtual router (RFC 9568 section 7.3).
func Address(vrid uint8, ipv6 bool) net.HardwareAddr {
	family := byte(1)
	if ipv6 {
		family = 2
	}
	return net.HardwareAddr{0x00, 0x00, 0x5e, 0x00, family, vrid}
}

// Names returns the names to try for the interface of a virtual router, in order, as
// keepalived does.
func Names(prefix string, vrid uint8, ipv6 bool) []string {
	names := []string{fmt.Sprintf("%s.%d", prefix, vrid)}
	if ipv6 {
		names = append(names, fmt.Sprintf("%s6.%d", prefix, vrid))
	}
	for i := 1; i < 100; i++ {
		if name := fmt.Sprintf("%s%d.%d", prefix, i, vrid); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
