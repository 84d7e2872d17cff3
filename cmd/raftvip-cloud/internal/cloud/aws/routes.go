package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A route leads to an interface, or to something that nobody meant for the address.
type route struct {
	IPv4     string `xml:"destinationCidrBlock"`
	IPv6     string `xml:"destinationIpv6CidrBlock"`
	NIC      string `xml:"networkInterfaceId"`
	Instance string `xml:"instanceId"`
	Gateway  string `xml:"gatewayId"`
	Transit  string `xml:"transitGatewayId"`
}

// findRoutes returns the target of the route to the address, by route table. Tables without such a
// route are left out.
func (p *Provider) findRoutes(ctx context.Context, r routes) (nic, map[string]string, error) {
	own, err := p.nic(ctx, r.device)
	if err != nil {
		return own, nil, err
	}
	var out struct {
		Tables []struct {
			ID     string  `xml:"routeTableId"`
			Routes []route `xml:"routeSet>item"`
		} `xml:"routeTableSet>item"`
	}
	if err := p.call(ctx, "look for the routes to "+r.address.String(), act("DescribeRouteTables").list("RouteTableId", r.tables...), &out); err != nil {
		return own, nil, err
	}
	found := make(map[string]string)
	for _, t := range out.Tables {
		for _, to := range t.Routes {
			if to.IPv4 == r.destination() || to.IPv6 == r.destination() {
				found[t.ID] = cmp.Or(to.NIC, to.Instance, to.Gateway, to.Transit, "another target")
			}
		}
	}
	return own, found, nil
}

func (r routes) destination() string { return netip.PrefixFrom(r.address, r.address.BitLen()).String() }

// lead builds the action that points a table's route to an interface. Replacing a route and
// creating one are different actions.
func (r routes) lead(table string, own nic, exists bool) action {
	do := act("CreateRoute")
	if exists {
		do = act("ReplaceRoute")
	}
	destination := "DestinationCidrBlock"
	if r.address.Is6() {
		destination = "DestinationIpv6CidrBlock"
	}
	return do.with("RouteTableId", table).with("NetworkInterfaceId", own.id).with(destination, r.destination())
}

// checkRoutes checks that the routes may be changed and that the interface accepts routed packets.
func (p *Provider) checkRoutes(ctx context.Context, r routes) error {
	own, found, err := p.findRoutes(ctx, r)
	if err != nil {
		return err
	}
	attempt := fmt.Sprintf("route %s to %s", r.address, own.id)
	var out enis
	if err := p.call(ctx, "look at "+own.id, act("DescribeNetworkInterfaces").list("NetworkInterfaceId", own.id), &out); err != nil {
		return err
	}
	if len(out.All) == 1 && out.All[0].SourceCheck {
		return cloud.Fault(attempt, errors.New("the interface's source/destination check drops the packets: switch it off"), message.Config)
	}
	for _, table := range r.tables {
		if err := p.call(ctx, attempt+" in "+table, r.lead(table, own, found[table] != "").dryRun(), nil); err != nil {
			return err
		}
	}
	return nil
}

// takeRoutes points the routes to this machine.
func (p *Provider) takeRoutes(ctx context.Context, r routes) (changed bool, err error) {
	own, found, err := p.findRoutes(ctx, r)
	if err != nil {
		return false, err
	}
	var errs []error
	for _, table := range r.tables {
		if found[table] == own.id {
			continue
		}
		err := p.call(ctx, fmt.Sprintf("route %s to %s in %s", r.address, own.id, table), r.lead(table, own, found[table] != ""), nil)
		changed = changed || err == nil
		errs = append(errs, err)
	}
	return changed, errors.Join(errs...)
}
