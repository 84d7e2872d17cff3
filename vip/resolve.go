package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// ErrNoLink means that the named interface does not exist on this node.
var ErrNoLink = errors.New("interface does not exist")

// ErrWrongLink means that the named interface is on another network than the address.
var ErrWrongLink = errors.New("wrong interface")

// moveAfter is how long an address stays on a link that has lost its own address in the subnet,
// while another link has one. It is longer than a network restart.
const moveAfter = 30 * time.Second

// Resolve returns the name of the interface for a virtual address. That is dev if set, otherwise
// instanceInterface if set, otherwise the one link that has an address in the same subnet. The
// longest subnet wins, and a link that is up wins over one that is down. raftvip's own addresses do
// not count.
//
// If the named link does not exist, Resolve returns its name with ErrNoLink; a Keeper accepts the
// address and waits for the link. If the named link has no address in the subnet but another link
// does, the error is ErrWrongLink, because the clients are on that other link.
func Resolve(prefix netip.Prefix, dev, instanceInterface string, links []Link) (string, error) {
	s, _, err := Placement{}.Resolve(0, prefix, dev, instanceInterface, links)
	return s.Link, err
}

// A Placement is the interface that an address was resolved to on this node. Keeping it between calls of
// Resolve makes the choice sticky: ambiguity prevents placing a new address, but does not remove a
// placed one. The zero Placement stands for an address that was never placed.
type Placement struct {
	// Link is the name of the link.
	Link string
	// lostAt is the time since which only other links have an address in the subnet, or 0.
	lostAt time.Duration
}

// Until returns when Resolve must be called again even if nothing changes, or 0 for never.
func (s Placement) Until() time.Duration {
	if s.lostAt == 0 {
		return 0
	}
	return s.lostAt + moveAfter
}

// Resolve is like the function Resolve, for an address that may already be placed. now is any
// monotonic time above 0.
//
// The address keeps its link while that link exists, is up, is not a port, and has an address in
// the subnet. If the link loses that address, the virtual address moves after 30 s, provided that
// exactly one other link qualifies. warning describes a condition that would be an error for an
// address that was not yet placed.
func (s Placement) Resolve(now time.Duration, prefix netip.Prefix, dev, instanceInterface string, links []Link) (next Placement, warning string, err error) {
	addr := prefix.Addr()
	name := dev
	if name == "" {
		name = instanceInterface
	}
	if name != "" {
		next = Placement{Link: name}
		i := slices.IndexFunc(links, func(l Link) bool { return l.Name == name })
		if i < 0 {
			return next, "", fmt.Errorf("%s: %w: %s; this node has %s", addr, ErrNoLink, name, linkNames(links))
		}
		right := betterThan(links[i], prefix, links)
		switch {
		case right == "":
			return next, "", nil
		case s.Link == name:
			return next, right + "; the address stays where it is", nil
		}
		return next, "", fmt.Errorf("%s: %w: %s", addr, ErrWrongLink, right)
	}

	var best []Link
	bestBits, bestUp := -1, false
	for _, l := range links {
		bits := coveringBits(l.Addresses, addr)
		switch {
		case bits < 0 || bits < bestBits || bits == bestBits && bestUp && !l.Up:
		case bits == bestBits && bestUp == l.Up:
			best = append(best, l)
		default:
			best, bestBits, bestUp = []Link{l}, bits, l.Up
		}
	}
	if len(best) == 1 && best[0].Name == s.Link {
		return Placement{Link: s.Link}, "", nil
	}
	if i := slices.IndexFunc(links, func(l Link) bool { return l.Name == s.Link && l.Up && !l.Port }); s.Link != "" && i >= 0 {
		switch covers := coveringBits(links[i].Addresses, addr) >= 0; {
		case covers:
			return Placement{Link: s.Link}, fmt.Sprintf("several interfaces have an address in its subnet (%s); it stays on %s; choose one with dev",
				linkNames(with(best, links[i])), s.Link), nil
		case len(best) != 1:
			return Placement{Link: s.Link}, s.Link + " no longer has an address in its subnet; the address stays where it is", nil
		}
		next = Placement{Link: s.Link, lostAt: s.lostAt}
		if next.lostAt == 0 {
			next.lostAt = now
		}
		if now < next.Until() {
			return next, fmt.Sprintf("%s no longer has an address in its subnet, but %s does; it moves there after %s", s.Link, best[0].Name, moveAfter), nil
		}
	}
	switch len(best) {
	case 0:
		return Placement{}, "", fmt.Errorf("%s: no interface has an address in its subnet; name one with dev (this node has %s)", addr, linkNames(links))
	case 1:
		return Placement{Link: best[0].Name}, "", nil
	}
	return Placement{}, "", fmt.Errorf("%s: several interfaces have an address in its subnet (%s); name one with dev", addr, linkNames(best))
}

// with adds l to links if it is not among them.
func with(links []Link, l Link) []Link {
	if slices.ContainsFunc(links, func(o Link) bool { return o.Name == l.Name }) {
		return links
	}
	return append(links[:len(links):len(links)], l)
}

// betterThan returns a message if the named link has no address in the subnet of prefix but another
// link does, or "". If no link has one, the configured name is trusted, as in keepalived.
func betterThan(named Link, prefix netip.Prefix, links []Link) string {
	addr := prefix.Addr()
	if !named.announceable() || addr.IsLinkLocalUnicast() {
		return "" // there are no neighbours, or every link has them
	}
	a := Address{Prefix: prefix}
	coversIt := func(k KernelAddress) bool { return k.Protocol != AddrProtocol && a.coverBy(k) != uncovered }
	// The first addresses usually decide. Thousands of keepalived's may follow, so those are read only if another link competes.
	const first = 8
	if slices.ContainsFunc(named.Addresses[:min(first, len(named.Addresses))], coversIt) {
		return ""
	}
	for _, l := range links {
		if l.Name == named.Name || !l.Up || l.Port || !l.announceable() {
			continue
		}
		for _, k := range l.Addresses {
			if k.Protocol == AddrProtocol || !covers(k, addr) || k.Prefix.Addr() == addr {
				continue
			}
			if slices.ContainsFunc(named.Addresses, coversIt) {
				return ""
			}
			return fmt.Sprintf("%s has no address in %s, but %s does", named.Name, k.Subnet, l.Name)
		}
	}
	return ""
}

// coveringBits returns the length of the longest subnet of others' addresses that
// covers addr, or -1. A single address (/32, /128) is no subnet.
func coveringBits(addrs []KernelAddress, addr netip.Addr) int {
	bits := -1
	for _, a := range addrs {
		if a.Protocol != AddrProtocol && covers(a, addr) && a.Subnet.Bits() > bits {
			bits = a.Subnet.Bits()
		}
	}
	return bits
}

// Reaches reports whether the link's neighbours would resolve addr on it, that is, whether the link
// has its own address in a subnet that contains addr. It is also true for link-local addresses and
// for links without neighbour resolution.
func (l Link) Reaches(addr netip.Addr) bool {
	return !l.announceable() || addr.IsLinkLocalUnicast() || coveringBits(l.Addresses, addr) >= 0
}

func covers(a KernelAddress, addr netip.Addr) bool {
	return !a.Subnet.IsSingleIP() && a.Subnet.Contains(addr)
}

func linkNames(links []Link) string {
	var names []string
	for _, l := range links {
		names = append(names, l.Name)
	}
	if len(names) == 0 {
		return "no interface"
	}
	return strings.Join(names, ", ")
}
