package config

import (
	"net/netip"
	"slices"
	"strings"
)

// SelfCheckRisk says why a check must not ask a virtual address, and SelfCheckFix what to do.
const (
	SelfCheckRisk = "every node then checks the owner, so one failure can put all nodes in fault for good"
	SelfCheckFix  = "check 127.0.0.1 or the node's own address"
)

// NamedAddress returns an address in the script's command line that is virtual.
func (s *Script) NamedAddress(virtual func(netip.Addr) bool) (netip.Addr, bool) {
	separates := func(r rune) bool { return strings.ContainsRune(" \t/[]@=,;|&<>()?%'\"", r) }
	for word := range strings.FieldsFuncSeq(strings.Join(s.Argv, " "), separates) {
		// The whole word may be an IPv6 address, and a part of TCP:HOST:PORT an IPv4 address.
		for _, text := range append(strings.Split(word, ":"), word) {
			if ip, err := netip.ParseAddr(text); err == nil && virtual(ip) {
				return ip, true
			}
		}
	}
	return netip.Addr{}, false
}

// Tracks reports whether an instance runs the script.
func (c *Config) Tracks(s *Script) bool {
	return slices.ContainsFunc(c.Instances, func(in *Instance) bool {
		return slices.ContainsFunc(in.TrackScripts, func(r TrackRef) bool { return r.Name == s.Name })
	})
}

func (l *loader) warnSelfCheck(s *Script) {
	ip, named := s.NamedAddress(func(ip netip.Addr) bool {
		return slices.ContainsFunc(l.cfg.Instances, func(in *Instance) bool {
			return slices.ContainsFunc(in.Addresses, func(a Address) bool { return a.Prefix.Addr() == ip })
		})
	})
	if named {
		l.warnf(s.Pos, "vrrp_script %s: names the virtual address %s; %s; %s", shorten(s.Name), ip, SelfCheckRisk, SelfCheckFix)
	}
}
