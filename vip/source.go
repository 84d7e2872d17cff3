package vip

import (
	"fmt"
	"net/netip"
)

// A Source keeps this node's outgoing connections from using a virtual address as their source. The
// guard would drop such packets when the lease expires, and the replies would go to the next owner.
// It is safe for concurrent use.
type Source struct {
	// Virtual reports whether an address is virtual. It must be set. Addresses marked with
	// AddrProtocol are never chosen as a replacement either.
	Virtual func(netip.Addr) bool
	// Preferred is the address at which other nodes reach this one. It is the first choice as a
	// replacement if the node has it. It may be invalid.
	Preferred netip.Addr
}

// choose returns a source address for dst to replace chosen, the virtual address that the kernel
// would use. In order of preference, that is Preferred, an address on chosen's interface whose
// subnet contains dst, any address on that interface, or any other address. It fails if the node
// has no address of its own in that family.
func (s Source) choose(chosen, dst netip.Addr, links []Link) (netip.Addr, error) {
	var best netip.Addr
	rank := 0
	for _, l := range links {
		there := false // chosen is on this link
		for _, a := range l.Addresses {
			there = there || a.Prefix.Addr() == chosen
		}
		for _, a := range l.Addresses {
			ip := a.Prefix.Addr()
			if !s.usable(a) || ip.Is4() != dst.Is4() || ip.IsLinkLocalUnicast() != dst.WithZone("").IsLinkLocalUnicast() {
				continue
			}
			r := 1
			switch {
			case ip == s.Preferred:
				r = 4
			case there && a.Subnet.Contains(dst.WithZone("")):
				r = 3
			case there:
				r = 2
			}
			if r > rank {
				best, rank = ip, r
			}
		}
	}
	if rank == 0 {
		return best, fmt.Errorf("cannot reach %s: this node has only virtual addresses to send from", dst)
	}
	return best, nil
}

// usable reports whether an address of this node may be a source at all.
func (s Source) usable(a KernelAddress) bool {
	ip := a.Prefix.Addr()
	return a.Protocol != AddrProtocol && !s.Virtual(ip) && !a.Tentative && !a.DADFailed && !ip.IsLoopback()
}
