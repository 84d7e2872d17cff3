// Package vipaddr validates virtual addresses. Configuration files, commands, API requests and the
// replicated state all use these rules.
package vipaddr

import (
	"errors"
	"net/netip"
	"strings"
	"unicode"
)

// Check returns an error unless p can be a virtual address: a unicast host address with no special
// meaning.
func Check(p netip.Prefix) error {
	ip := p.Addr()
	switch {
	case !ip.IsValid():
		return errors.New("not an IP address")
	case ip.Is4In6():
		return errors.New("IPv4-mapped address not allowed")
	case !p.IsValid() || p.Bits() < 1:
		return errors.New("bad prefix length")
	case ip.IsUnspecified(), ip.IsMulticast(), ip.IsLoopback(), ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}),
		ip.Is4() && ip.As4()[0] == 0: // "this network", RFC 1122 3.2.1.3
		return errors.New("not a unicast address of a network")
	case ip.Is4() && p.Bits() < 31 && (ip == p.Masked().Addr() || !p.Contains(ip.Next())):
		// The network's own and its broadcast address, RFC 1122 3.2.1.3; in a /31 both are hosts'.
		return errors.New("it is the first or last address of its subnet, which no machine may have")
	}
	return nil
}

// CheckLink is like Check, and also requires an interface for a link-local address, which is unique
// only on its link.
func CheckLink(p netip.Prefix, dev string) error {
	if err := Check(p); err != nil {
		return err
	}
	if dev == "" && p.Addr().IsLinkLocalUnicast() {
		return errors.New("a link-local address needs its interface")
	}
	if dev != "" {
		return CheckInterface(dev)
	}
	return nil
}

// CheckInterface tells whether an interface can have this name.
func CheckInterface(name string) error {
	if name == "" || len(name) > 15 || name == "." || name == ".." || strings.ContainsAny(name, "/:") || strings.ContainsFunc(name, notPlain) {
		return errors.New("not an interface name; must be 1 to 15 bytes without blank, slash or colon")
	}
	return nil
}

// notPlain tells whether a character is blank, or does something to a terminal.
func notPlain(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }
