package server

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
)

// offSubnet returns a warning if an address is in no subnet of its interface, or "". That can be
// intended, because a router may have a route to the address.
func offSubnet(a state.Address, name string, links []vip.Link) string {
	for _, l := range links {
		if l.Name != name || l.Reaches(a.Prefix.Addr()) {
			continue
		}
		var subnets []string
		for _, k := range l.Addresses {
			if k.Protocol != vip.AddrProtocol && k.Subnet.Addr().Is4() == a.Prefix.Addr().Is4() && !k.Subnet.IsSingleIP() && !k.Subnet.Addr().IsLinkLocalUnicast() {
				subnets = append(subnets, k.Subnet.String())
			}
		}
		has := "the interface has no subnet of this family"
		if len(subnets) > 0 {
			has = "the interface has " + strings.Join(subnets, ", ")
		}
		return fmt.Sprintf("%s is in no subnet of %s (%s): only machines with a route to it will reach it", a.Prefix.Addr(), name, has)
	}
	return ""
}

// OffSubnets says which addresses of a file are in no subnet of their interface on this
// machine.
func OffSubnets(c *config.Config) (map[netip.Addr]string, error) {
	host, err := vip.OpenHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	links, err := host.Links()
	if err != nil {
		return nil, err
	}
	return offSubnets(placement.InstancesOf(c), c, links), nil
}

func offSubnets(instances []state.Instance, c *config.Config, links []vip.Link) map[netip.Addr]string {
	out := make(map[netip.Addr]string)
	for _, p := range placement.Resolve(instances, c, links, nil) {
		if text := offSubnet(p.Address, p.Link, links); text != "" && p.Err == nil {
			out[p.Address.Prefix.Addr()] = text
		}
	}
	return out
}
