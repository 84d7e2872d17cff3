package azure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A route is one of a route table.
type route struct {
	Name       string `json:"name,omitempty"`
	Etag       string `json:"etag,omitempty"`
	Properties struct {
		Destination string `json:"addressPrefix"`
		Kind        string `json:"nextHopType"`
		To          string `json:"nextHopIpAddress,omitempty"` // of the kind VirtualAppliance
		State       state  `json:"provisioningState,omitempty"`
	} `json:"properties"`
}

// hop is the address of this machine that routes to r lead to.
func (n network) hop(r routed) (string, error) {
	own, err := n.own(r.device)
	if err != nil {
		return "", err
	}
	// The primary address comes first, because another may move. IPv6 has no primary.
	for _, c := range append([]configuration{own.first()}, own.Properties.Addresses...) {
		if ip := c.Properties.Address; ip.IsValid() && ip.Is4() == r.destination.Addr().Is4() {
			return ip.String(), nil
		}
	}
	return "", cloud.Fault("route "+r.destination.String(), fmt.Errorf("%s has no address of that family", own.Name), message.Config)
}

// name is that of a route that raftvip creates.
func (r routed) name() string {
	if r.destination.IsSingleIP() {
		return name(r.destination.Addr())
	}
	return fmt.Sprintf("%s_%d", name(r.destination.Addr()), r.destination.Bits())
}

// tableID is the ID of the route table.
func (p *Provider) tableID(r routed) string {
	return networkPath(p.project, r.group) + "routeTables/" + r.table
}

type routeTable struct {
	Properties struct {
		Routes  []route
		Subnets []reference
	}
}

func (p *Provider) table(ctx context.Context, r routed) (routeTable, error) {
	return p.tables.Read(ctx, p.tableID(r), func() (table routeTable, err error) {
		err = p.get(ctx, "read route table "+r.group+"/"+r.table, p.tableID(r), &table)
		return table, err
	})
}

// findRoute returns the route to the address, or the zero value.
func (p *Provider) findRoute(ctx context.Context, r routed) (route, error) {
	table, err := p.table(ctx, r)
	if err != nil {
		return route{}, err
	}
	for _, at := range table.Properties.Routes {
		if prefix, err := netip.ParsePrefix(at.Properties.Destination); err == nil && prefix == r.destination {
			return at, nil
		}
	}
	return route{}, nil
}

// holder is what a route leads to; "": there is none.
func (r route) holder() string { return cmp.Or(r.Properties.To, r.Properties.Kind) }

func (r route) delivers(hop string) bool { return r.holder() == hop && r.Properties.State.inForce() }

// checkRoute checks that the table may be changed and that the interface has IP forwarding on.
func (p *Provider) checkRoute(ctx context.Context, n network, r routed) error {
	hop, err := n.hop(r)
	if err != nil {
		return err
	}
	own, err := n.own(r.device)
	if err != nil {
		return err
	}
	if !own.Properties.Forwarding {
		return cloud.Fault(fmt.Sprintf("route %s to %s", r.destination, hop), errors.New("IP forwarding of "+own.Name+" is off, so the network drops the packets"), message.Config)
	}
	table, err := p.table(ctx, r)
	if err != nil {
		return err
	}
	ownSubnet := func(s reference) bool { return strings.EqualFold(s.ID, own.first().Properties.Subnet.ID) }
	if r.destination.Bits() == 0 && own.Properties.Primary && slices.ContainsFunc(table.Properties.Subnets, ownSubnet) {
		cloud.WarnOwnRoute(ctx, r.table, "give the nodes' subnet its own route table")
	}
	return p.permitted(ctx, need{p.tableID(r), "Microsoft.Network/routeTables/routes/write"})
}

// takeRoute points the route to this machine, and creates the route if necessary.
func (p *Provider) takeRoute(ctx context.Context, n network, r routed) (bool, error) {
	hop, err := n.hop(r)
	if err != nil {
		return false, err
	}
	at, err := p.findRoute(ctx, r)
	if err := cmp.Or(err, at.Properties.State.idle("route "+at.Name)); err != nil || at.delivers(hop) && !cloud.Blind(ctx) {
		return false, err
	}
	var to route
	to.Properties.Destination, to.Properties.Kind, to.Properties.To = r.destination.String(), "VirtualAppliance", hop
	attempt := fmt.Sprintf("route %s to %s in %s/%s", r.destination, hop, r.group, r.table)
	err = p.put(ctx, attempt, p.tableID(r)+"/routes/"+cmp.Or(at.Name, r.name()), at.Etag, to)
	return err == nil, err
}
