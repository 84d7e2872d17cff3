package advertise

import (
	"errors"
	"math"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
)

// Addresses has this host's candidate addresses and the virtual addresses.
type addresses struct {
	own  []hostAddress
	vips []netip.Addr
}

// at returns this host's address in HOST:PORT.
func (s addresses) at(address string) (hostAddress, bool) {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return hostAddress{}, false
	}
	i := slices.IndexFunc(s.own, func(h hostAddress) bool { return h.prefix.Addr() == a.Addr().Unmap() })
	if i < 0 {
		return hostAddress{}, false
	}
	return s.own[i], true
}

func (s addresses) has(address string) bool { _, ok := s.at(address); return ok }

// good reports whether HOST:PORT is suitable for advertising from now on.
func (s addresses) good(address string) bool {
	h, ok := s.at(address)
	return ok && s.lasting(h)
}

// firstGood returns the first HOST:PORT that is good, or "".
func (s addresses) firstGood(list []string) string {
	if i := slices.IndexFunc(list, s.good); i >= 0 {
		return list[i]
	}
	return ""
}

func (s addresses) lasting(h hostAddress) bool {
	return !h.transient && !isVIP(h.prefix.Addr(), s.vips)
}

// longestLived returns the longest-lived address on the same interface and subnet as the kernel's
// source address, which may itself be temporary.
func (s addresses) longestLived(source netip.Addr) (netip.Addr, bool) {
	i := slices.IndexFunc(s.own, func(h hostAddress) bool { return h.prefix.Addr() == source })
	if i < 0 {
		return netip.Addr{}, false
	}
	from := s.own[i]
	best, found := hostAddress{}, false
	for _, h := range s.own {
		same := h.link == from.link && h.prefix.Addr().Is4() == source.Is4() && (h.prefix.Masked() == from.prefix.Masked() || !s.lasting(from))
		// A permanent secondary may be a virtual address that this node does not know as one yet.
		floating := h != from && h.secondary && h.preferred == math.MaxUint32 && s.lasting(from)
		if !same || !s.lasting(h) || floating {
			continue
		}
		if !found || h.preferred > best.preferred || h.preferred == best.preferred && h.prefix.Addr() == source {
			best, found = h, true
		}
	}
	return best.prefix.Addr(), found
}

// best picks an address without knowing of a peer: in the subnet of a virtual address,
// else one without a subnet that the routes select, else the first IPv4 one, else the first.
func (s addresses) best(sourceTowards routes) (netip.Addr, error) {
	var fallback netip.Addr
	for _, h := range s.own {
		if !s.lasting(h) || h.prefix.IsSingleIP() {
			continue
		}
		for _, v := range s.vips {
			if h.prefix.Contains(v) {
				if a, ok := s.longestLived(h.prefix.Addr()); ok {
					return a, nil
				}
			}
		}
		if !fallback.IsValid() || fallback.Is6() && h.prefix.Addr().Is4() {
			fallback = h.prefix.Addr()
		}
	}
	if a, ok := s.routedSingle(sourceTowards); ok && (a.Is4() || !fallback.Is4()) {
		return a, nil
	}
	if !fallback.IsValid() {
		return netip.Addr{}, api.WithHint(errors.New("this host has no address that other nodes could reach it at"),
			"name one with --advertise HOST, or with advertise in the raft block")
	}
	a, _ := s.longestLived(fallback)
	return a, nil
}

// routes is Host.SourceTowards.
type routes func(address string) (netip.Addr, bool)

// beyondDefaultRoute are documentation addresses. Looking up their route sends nothing.
var beyondDefaultRoute = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8:ffff::1")}

// routedSingle returns the source towards a virtual address or on the default route, if it has no subnet. Many
// clouds configure a machine so, and its only subnets then belong to bridges such as Docker's.
func (s addresses) routedSingle(sourceTowards routes) (netip.Addr, bool) {
	for _, to := range slices.Concat(s.vips[:min(len(s.vips), 1)], beyondDefaultRoute) {
		source, _ := sourceTowards(WithPort(to.String())) // invalid without a route
		if h, ok := s.at(WithPort(source.String())); ok && s.lasting(h) {
			return source, h.prefix.IsSingleIP()
		}
	}
	return netip.Addr{}, false
}

// Local tells whether HOST or HOST:PORT is an address that this host has now.
func Local(host Host, address string) bool {
	own, err := hostAddresses(host)
	return err == nil && addresses{own: own}.has(WithPort(address))
}

// besideVirtual reports whether the host has an address in the subnet of a virtual address.
func (s addresses) besideVirtual() bool {
	return slices.ContainsFunc(s.own, func(h hostAddress) bool {
		return s.lasting(h) && !h.prefix.IsSingleIP() && slices.ContainsFunc(s.vips, h.prefix.Contains)
	})
}
