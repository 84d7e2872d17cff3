package advertise

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/addrmark"
	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/sys/nlwatch"
)

// A hostAddress is an address of this machine, with its lifetime according to the kernel.
type hostAddress struct {
	prefix netip.Prefix
	link   int
	// transient marks an address that is temporary (RFC 8981), deprecated, or still tentative in
	// duplicate address detection.
	transient bool
	// secondary marks an IPv4 address that is not the first of its subnet.
	secondary bool
	// preferred is for how many seconds it is preferred, math.MaxUint32 for ever.
	preferred uint32
}

// A Host has the addresses of a machine.
type Host interface {
	List() ([]netlink.Addr, error)
	// Watch calls changed, one call at a time, whenever addresses have come, gone or been deprecated.
	// It returns nil when ctx ends, and an error when it can no longer see changes.
	Watch(ctx context.Context, changed func()) error
	// SourceTowards returns the address from which the machine would reach HOST:PORT. It sends nothing.
	SourceTowards(address string) (netip.Addr, bool)
}

// A listed is a Host whose addresses have just been read.
type listed struct {
	Host
	all []netlink.Addr
}

func (l listed) List() ([]netlink.Addr, error) { return l.all, nil }

// Linux is the real Host.
type Linux struct{}

func (Linux) List() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) }

// hostAddresses lists what others could reach this machine at.
func hostAddresses(host Host) ([]hostAddress, error) {
	all, err := nldump.Addresses(host.List)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return candidates(all), nil
}

func candidates(all []netlink.Addr) (out []hostAddress) {
	for _, a := range all {
		ip, ok := netip.AddrFromSlice(a.IP)
		bits, _ := a.Mask.Size()
		ip = ip.Unmap()
		if !ok || ip.IsLoopback() || ip.IsLinkLocalUnicast() {
			continue
		}
		passing := unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED
		if ip.Is6() {
			passing |= unix.IFA_F_TEMPORARY // the same bit is IFA_F_SECONDARY for IPv4
		}
		h := hostAddress{prefix: netip.PrefixFrom(ip, bits), link: a.LinkIndex, transient: a.Flags&passing != 0, preferred: uint32(a.PreferedLft)}
		h.secondary = ip.Is4() && a.Flags&unix.IFA_F_SECONDARY != 0
		if a.PreferedLft == 0 && a.ValidLft == 0 {
			h.preferred = math.MaxUint32 // the kernel reported no lifetime
		}
		out = append(out, h)
	}
	return out
}

// allAddresses lists all addresses of this machine, including those unfit for advertising.
func allAddresses(all []netlink.Addr) map[netip.Addr]bool {
	out := make(map[netip.Addr]bool, len(all))
	for _, a := range all {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			out[ip.Unmap()] = true
		}
	}
	return out
}

func (Linux) Watch(ctx context.Context, changed func()) error {
	return nlwatch.Follow(ctx, func() error { changed(); return nil }, func(m syscall.NetlinkMessage) {
		if !isLinkLocal6(m.Data) && !addrmark.Added(m) {
			changed()
		}
	}, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
}

// isLinkLocal6 reports whether an event is about an address that is never chosen. Each container brings one.
func isLinkLocal6(event []byte) bool {
	if len(event) < unix.SizeofIfAddrmsg {
		return false
	}
	a := nl.DeserializeIfAddrmsg(event)
	return a.Family == unix.AF_INET6 && a.Scope == unix.RT_SCOPE_LINK
}
