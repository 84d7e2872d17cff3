package lan

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/vip"
)

// ErrNoGateway means that the links of the addresses have no default gateway outside the pair.
var ErrNoGateway = errors.New("no default gateway")

var errDown = errors.New("is down")

// A Gateway is the host whose answers show that this node is connected to its LAN.
type Gateway struct {
	// Link is "" until a gateway was found. Addr is invalid if a carrier is enough.
	Link string
	Addr netip.Addr
	// mac is where the gateway last answered from, or nil.
	mac net.HardwareAddr
}

// link returns an interface on which neighbours can be asked.
func (c *Config) link(name string) (vip.Link, error) {
	links := c.Links()
	i := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == name })
	switch {
	case i < 0 || !links[i].Running:
		return vip.Link{}, fmt.Errorf("interface %s %w", name, errDown)
	case len(links[i].MAC) != 6 || links[i].NoARP:
		return vip.Link{}, fmt.Errorf("interface %s %w", name, ErrNoARP)
	}
	return links[i], nil
}

// onLink reports whether an address is in a subnet of a link.
func (c *Config) onLink(name string, addr netip.Addr) bool {
	return slices.ContainsFunc(c.Links(), func(l vip.Link) bool {
		return l.Name == name && slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Contains(addr) })
	})
}

// gatewayOf resolves a state.Tiebreak.Gateway on the links of the targets.
func (c *Config) gatewayOf(setting string, targets []Target) (Gateway, error) {
	switch {
	case len(targets) == 0:
		return Gateway{}, fmt.Errorf("%w: this node has no virtual address on a working interface", ErrUndecided)
	case setting == state.NoGateway:
		return Gateway{Link: targets[0].Link}, nil
	}
	named, _ := netip.ParseAddr(setting) // the state holds only valid settings
	if c.OfPair(named) {
		return Gateway{}, fmt.Errorf("the gateway %s is an address of the pair itself; name another host on the LAN, or none", named)
	}
	var failure error
	for _, t := range perLink(targets) {
		l, err := c.link(t.Link)
		addr := named
		if err == nil && setting == "" {
			addr, err = c.Network.DefaultGateway(l)
		}
		failure = cmp.Or(failure, err)
		outsidePair := err == nil && addr.IsValid() && !c.OfPair(addr)
		if outsidePair && (setting == "" || c.onLink(t.Link, addr)) {
			return Gateway{Link: t.Link, Addr: addr}, nil
		}
	}
	if setting != "" {
		return Gateway{}, cmp.Or(failure, fmt.Errorf("the gateway %s is not in a subnet of this machine on %s", setting, targets[0].Link))
	}
	return Gateway{}, cmp.Or(failure, fmt.Errorf("interface %s has %w outside the pair", targets[0].Link, ErrNoGateway))
}

// ownAddr returns the first address of this machine on a link that fits, or the zero value.
func (c *Config) ownAddr(link string, fits func(netip.Prefix) bool) netip.Addr {
	l, _ := c.link(link) // a link that is down has no usable address
	for _, a := range l.Addresses {
		if fits(a.Prefix) && !a.DADFailed && !c.IsVirtual(a.Prefix.Addr()) {
			return a.Prefix.Addr()
		}
	}
	return netip.Addr{}
}

// sourceFor returns the sender of the questions to a gateway. A question without one would be a probe,
// which makes a router that boots give up its address (RFC 4862 5.4.3, RFC 5227 2.1.1).
func (c *Config) sourceFor(g Gateway) (netip.Addr, error) {
	if _, err := c.link(g.Link); err != nil {
		return netip.Addr{}, err
	}
	sameFamily := func(p netip.Prefix) bool { return p.Addr().Is4() == g.Addr.Is4() }
	src := cmp.Or(
		c.ownAddr(g.Link, func(p netip.Prefix) bool { return p.Contains(g.Addr) }),
		c.ownAddr(g.Link, func(p netip.Prefix) bool { return g.Addr.Is6() && sameFamily(p) && p.Addr().IsLinkLocalUnicast() }),
		c.ownAddr(g.Link, sameFamily),
	)
	if src.IsValid() {
		return src, nil
	}
	for _, l := range c.Links() { // an unnumbered link borrows an address
		for _, a := range l.Addresses {
			if sameFamily(a.Prefix) && c.isUnique(a.Prefix) {
				return a.Prefix.Addr(), nil
			}
		}
	}
	return netip.Addr{}, fmt.Errorf("this node has no address of its own from which to ask the gateway %s on %s", g.Addr, g.Link)
}

// isUnique reports whether an address of this machine is its address in the cluster, or its own on the LAN of a virtual
// address. Other machines may share any other, such as that of Docker's bridge.
func (c *Config) isUnique(p netip.Prefix) bool {
	if advertised, err := netip.ParseAddrPort(c.Node.Advertise()); err == nil && advertised.Addr() == p.Addr() {
		return true
	}
	onItsLAN := func(in state.Instance) bool {
		return slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return p.Contains(a.Prefix.Addr()) })
	}
	return p.Addr().IsGlobalUnicast() && !c.IsVirtual(p.Addr()) && slices.ContainsFunc(c.Node.LastKnownState().Instances, onItsLAN)
}

// routedAddr returns this machine's address for the frames that the gateway forwards, or the zero value.
func (c *Config) routedAddr(g Gateway) netip.Addr {
	return c.ownAddr(g.Link, func(p netip.Prefix) bool {
		routable := p.Contains(g.Addr) || g.Addr.Is6() && p.Addr().Is6()
		return p.Addr().IsGlobalUnicast() && routable
	})
}
