package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// A routeTable has the target of the route to one destination, or "", and the subnets that use it.
type routeTable struct {
	target  string
	subnets []string
	// main is set for the table of the subnets that no table lists.
	main bool
}

// findRoutes returns the route tables by their IDs.
func (p *Provider) findRoutes(ctx context.Context, r routes) (nic, map[string]routeTable, error) {
	own, err := p.nic(ctx, r.device)
	if err != nil {
		return own, nil, err
	}
	var out struct {
		Tables []struct {
			ID      string   `xml:"routeTableId"`
			Routes  []route  `xml:"routeSet>item"`
			Subnets []string `xml:"associationSet>item>subnetId"`
			Main    []bool   `xml:"associationSet>item>main"`
		} `xml:"routeTableSet>item"`
	}
	if err := p.call(ctx, "look for the routes to "+r.destination.String(), act("DescribeRouteTables").list("RouteTableId", r.tables...), &out); err != nil {
		return own, nil, err
	}
	found := make(map[string]routeTable)
	for _, t := range out.Tables {
		table := routeTable{subnets: t.Subnets, main: slices.Contains(t.Main, true)}
		for _, to := range t.Routes {
			if to.IPv4 == r.destination.String() || to.IPv6 == r.destination.String() {
				table.target = cmp.Or(to.NIC, to.Instance, to.Gateway, to.Transit, "another target")
			}
		}
		found[t.ID] = table
	}
	return own, found, nil
}

// lead builds the action that points a table's route to an interface. Replacing a route and
// creating one are different actions.
func (r routes) lead(table string, own nic, exists bool) action {
	do := act("CreateRoute")
	if exists {
		do = act("ReplaceRoute")
	}
	destination := "DestinationCidrBlock"
	if r.destination.Addr().Is6() {
		destination = "DestinationIpv6CidrBlock"
	}
	return do.with("RouteTableId", table).with("NetworkInterfaceId", own.id).with(destination, r.destination.String())
}

// checkRoutes checks that the routes may be changed and that the interface accepts routed packets.
func (p *Provider) checkRoutes(ctx context.Context, r routes) error {
	own, found, err := p.findRoutes(ctx, r)
	if err != nil {
		return err
	}
	attempt := fmt.Sprintf("route %s to %s", r.destination, own.id)
	described, err := p.describe(ctx, own)
	if err != nil {
		return err
	}
	if described.SourceCheck {
		return cloud.Fault(attempt, errors.New("the interface's source/destination check drops the packets: switch it off"), message.Config)
	}
	for _, table := range r.tables {
		if r.destination.Bits() == 0 {
			if err := p.checkOwnRoute(ctx, attempt+" in "+table, table, found[table], own); err != nil {
				return err
			}
		}
		if err := p.mayRoute(ctx, attempt+" in "+table, r, table, own, found[table].target != ""); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnRoute refuses to replace the gateway through which the nodes reach EC2, because they could
// not undo that. It only warns once the route leads to a machine: the operator has then allowed it.
func (p *Provider) checkOwnRoute(ctx context.Context, attempt, id string, t routeTable, own nic) error {
	used := slices.Contains(t.subnets, own.subnet)
	if !used && t.main {
		var out struct {
			Tables []string `xml:"routeTableSet>item>routeTableId"`
		}
		find := act("DescribeRouteTables").with("Filter.1.Name", "association.subnet-id").list("Filter.1.Value", own.subnet)
		if err := p.call(ctx, "look for the route table of "+own.subnet, find, &out); err != nil {
			return err
		}
		used = len(out.Tables) == 0
	}
	const advice = "give the nodes' subnet its own route table"
	switch {
	case !used:
	case t.target == "" || strings.HasPrefix(t.target, "eni-") || strings.HasPrefix(t.target, "i-"):
		cloud.WarnOwnRoute(ctx, id, advice)
	default:
		return cloud.Fault(attempt, fmt.Errorf("that would replace the nodes' own way out (%s); %s, or point the route to %s yourself if they reach EC2 by a VPC endpoint", t.target, advice, own.id), message.Config)
	}
	return nil
}

// mayRoute tries the action that is needed now, and then the permission for the other.
func (p *Provider) mayRoute(ctx context.Context, attempt string, r routes, table string, own nic, exists bool) error {
	if err := p.call(ctx, attempt, r.lead(table, own, exists).dryRun(), nil); err != nil {
		return err
	}
	err := p.call(ctx, attempt, r.lead(table, own, !exists).dryRun(), nil)
	if !exists && cloud.Is(err, message.Auth) {
		return err // every later owner has to replace the route
	}
	cloud.Optional(ctx, err)
	return nil
}

// takeRoutes points the routes to this machine.
func (p *Provider) takeRoutes(ctx context.Context, r routes) (changed bool, err error) {
	own, found, err := p.findRoutes(ctx, r)
	blind := cloud.SkipRead(ctx, err)
	if err != nil && !blind {
		return false, err
	}
	var errs []error
	for _, table := range r.tables {
		if found[table].target == own.id {
			continue
		}
		attempt := fmt.Sprintf("route %s to %s in %s", r.destination, own.id, table)
		err := p.call(ctx, attempt, r.lead(table, own, blind || found[table].target != ""), nil)
		if blind && cloud.Is(err, message.Conflict) && p.call(ctx, attempt, r.lead(table, own, false), nil) == nil {
			err = nil // there was no route to replace
		}
		changed = changed || err == nil
		errs = append(errs, err)
	}
	return changed, errors.Join(errs...)
}
