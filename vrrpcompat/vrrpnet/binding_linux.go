package vrrpnet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// ErrNoInterface means that the interface does not exist, is down or has no carrier. The condition
// may be temporary.
var ErrNoInterface = errors.New("interface not usable")

// A binding is the interface and source address that a Conn was opened with. If they change, the
// Conn must be reopened.
type binding struct {
	base   netlink.Link // never nil
	source netip.Addr
}

// same tells whether sockets opened at p are still right at q.
func (p binding) same(q binding) bool {
	return p.base.Attrs().Index == q.base.Attrs().Index &&
		p.base.Attrs().Name == q.base.Attrs().Name && p.source == q.source
}

// A locator is Options.locate or watcher.locate.
type locator func(Options) (binding, error)

// locate asks the kernel where a router with these options is now.
func (o Options) locate() (binding, error) { return o.locateAmong(addresses) }

// locateAmong does not change the list.
func (o Options) locateAmong(list func(ipv6 bool) ([]address, error)) (binding, error) {
	var p binding
	var index int
	if o.Interface != "" {
		link, err := netlink.LinkByName(o.Interface)
		if err != nil {
			return p, linkError(o.Interface, err)
		}
		p.base, index = link, link.Attrs().Index
	}
	all, err := list(o.IPv6)
	if err != nil {
		return p, fmt.Errorf("list addresses: %w", err)
	}
	if o.VRF != "" && o.Interface == "" {
		links, err := nldump.Retry(netlink.LinkList)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return p, fmt.Errorf("list interfaces: %w", err)
		}
		if all, err = within(o.VRF, links, all); err != nil {
			return p, err
		}
	}
	a, err := o.source(all, index)
	if err != nil {
		if o.Interface != "" {
			err = fmt.Errorf("%s: %w", o.Interface, err)
		}
		return p, err
	}
	p.source = a.addr
	if p.base == nil {
		if p.base, err = netlink.LinkByIndex(a.index); err != nil {
			return p, linkError(fmt.Sprintf("the interface of %v", a.addr), err)
		}
	}
	flags, name := p.base.Attrs().RawFlags, p.base.Attrs().Name
	switch {
	case o.IgnoreCarrier:
	case flags&unix.IFF_UP == 0:
		return p, fmt.Errorf("%w: %s is down", ErrNoInterface, name)
	case flags&unix.IFF_RUNNING == 0:
		return p, fmt.Errorf("%w: %s has no carrier", ErrNoInterface, name)
	}
	return p, nil
}

// within returns the addresses that are in a VRF.
func within(vrf string, links []netlink.Link, all []address) ([]address, error) {
	at := slices.IndexFunc(links, func(l netlink.Link) bool { return l.Attrs().Name == vrf })
	if at < 0 {
		return nil, fmt.Errorf("%w: VRF %s does not exist", ErrNoInterface, vrf)
	}
	inside := make(map[int]bool)
	for _, l := range links {
		inside[l.Attrs().Index] = l.Attrs().MasterIndex == links[at].Attrs().Index
	}
	return slices.DeleteFunc(slices.Clone(all), func(a address) bool { return !inside[a.index] }), nil
}

func linkError(what string, err error) error {
	var gone netlink.LinkNotFoundError
	if errors.As(err, &gone) {
		return fmt.Errorf("%w: %s does not exist", ErrNoInterface, what)
	}
	return fmt.Errorf("find %s: %w", what, err)
}

// addresses lists the machine's addresses of a family.
func addresses(ipv6 bool) ([]address, error) {
	family := netlink.FAMILY_V4
	if ipv6 {
		family = netlink.FAMILY_V6
	}
	list, err := nldump.Addresses(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
	// An error would stop the router. A listing that stays interrupted can do no worse, and a router
	// that misses its source in a shared one lists again.
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, err
	}
	all := make([]address, 0, len(list))
	for _, a := range list {
		ip, ok := netip.AddrFromSlice(a.IP)
		if !ok {
			continue
		}
		all = append(all, address{
			addr: ip.Unmap(), index: a.LinkIndex,
			unusable: a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 && a.Flags&unix.IFA_F_OPTIMISTIC == 0,
			passing:  a.Flags&unix.IFA_F_PERMANENT == 0 || a.Flags&unix.IFA_F_DEPRECATED != 0 || ipv6 && a.Flags&unix.IFA_F_TEMPORARY != 0,
			// IPv6 uses the same bit for a temporary address.
			secondary: !ipv6 && a.Flags&unix.IFA_F_SECONDARY != 0,
			narrow:    a.Scope >= unix.RT_SCOPE_LINK,
		})
	}
	return all, nil
}
