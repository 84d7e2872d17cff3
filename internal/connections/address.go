package connections

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip"
)

// An Address is a virtual address on this node that is not link-local.
type Address struct {
	vip.Address
	// Up means that the address is in the kernel. Borrowed means that other software has put it there.
	Up, Borrowed bool
	// Instance is the address's instance in this node's file. It is empty if the file has none.
	Instance *config.Instance
	// Direct are its services with direct routing.
	Direct []config.DirectService
	// ClusterDrains is true if "raftvip set" has given a time for draining.
	ClusterDrains bool
	// Drain is how long its connections drain after a planned move.
	Drain time.Duration
}

// A site is where this node meets its peers for an address.
type site struct {
	link   int
	name   string
	mac    [6]byte
	source netip.Addr // this node's own address there
}

// interfaces are this node's links with only the addresses that other software has configured.
type interfaces []vip.Link

// realServer reports whether the file makes this node a real server for the address.
func (links interfaces) realServer(a Address) bool {
	return slices.ContainsFunc(a.Direct, func(s config.DirectService) bool {
		own := links.own()
		return len(s.Servers) == 0 || slices.ContainsFunc(s.Servers, func(server netip.Addr) bool { return own[server] })
	})
}

// elsewhere reports whether this node answers for the address without owning it. A load balancer's real
// server has it on the loopback or in a NAT rule, and its connections outlive a move.
func (links interfaces) elsewhere(a Address) bool {
	return links.realServer(a) || slices.ContainsFunc(links, func(l vip.Link) bool {
		return l.Name != a.Link && slices.ContainsFunc(l.Addresses, func(k vip.KernelAddress) bool { return k.Prefix.Addr() == a.Addr() })
	})
}

// own returns the machine's own addresses.
func (links interfaces) own() map[netip.Addr]bool {
	all := make(map[netip.Addr]bool)
	for _, l := range links {
		for _, a := range l.Addresses {
			all[a.Prefix.Addr()] = true
		}
	}
	return all
}

// siteOf returns where an address drains, or why it cannot.
func (links interfaces) siteOf(a Address) (site, error) {
	if why := a.Instance.DrainObstacle(); why != "" {
		return site{}, errors.New(why)
	}
	if links.realServer(a) {
		return site{}, fmt.Errorf("the node is a real server for %v", a.Addr())
	}
	if a.Borrowed || links.elsewhere(a) {
		return site{}, fmt.Errorf("other software has configured %v too", a.Addr())
	}
	i := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == a.Carrier() })
	if i < 0 || len(links[i].MAC) != 6 || links[i].NoARP || !links[i].Running {
		return site{}, fmt.Errorf("%s is not a running Ethernet interface", a.Carrier())
	}
	at := site{link: links[i].Index, name: links[i].Name, mac: [6]byte(links[i].MAC)}
	if a.Addr().Is4() {
		at.source = netip.IPv4Unspecified() // neighbours answer an ARP probe too
	}
	for _, own := range links[i].Addresses {
		switch ip := own.Prefix.Addr(); {
		case own.Tentative || ip == a.Addr():
		case own.Subnet.Contains(a.Addr()):
			at.source = ip
			return at, nil
		case a.Addr().Is6() && ip.Is6() && ip.IsLinkLocalUnicast():
			at.source = ip
		}
	}
	// Replies would follow the address's own route through the virtual MAC address, which has moved.
	if a.Base != "" || !at.source.IsValid() {
		return site{}, fmt.Errorf("%s has no address of its own in the subnet of %v", at.name, a.Addr())
	}
	return at, nil
}

// drainsOnRequest reports whether an operator has asked for draining, and so must hear of an obstacle.
func (a Address) drainsOnRequest() bool {
	asked := a.ClusterDrains || a.Instance.DrainConnections > 0
	return asked && a.Drain > 0
}
