package azure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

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
	} `json:"properties"`
}

// hop is the address of this machine that routes to r lead to.
func (n network) hop(r routed) (string, error) {
	own, err := n.own(r.Device)
	if err != nil {
		return "", err
	}
	for _, c := range own.Properties.Addresses {
		if ip := c.Properties.Address; ip.IsValid() && ip.Is4() == r.Address.Address.Is4() {
			return ip.String(), nil
		}
	}
	return "", cloud.Fault("route "+r.Address.Address.String(), fmt.Errorf("%s has no address of that family", own.Name), message.Config)
}

func (r routed) destination() string {
	return netip.PrefixFrom(r.Address.Address, r.Address.Address.BitLen()).String()
}

// tableID is the ID of the route table.
func (p *Provider) tableID(r routed) string {
	return "/subscriptions/" + p.project + "/resourceGroups/" + r.group + "/providers/Microsoft.Network/routeTables/" + r.table
}

// findRoute returns the route to the address, or the zero value.
func (p *Provider) findRoute(ctx context.Context, r routed) (route, error) {
	var table struct{ Properties struct{ Routes []route } }
	if err := p.get(ctx, "read route table "+r.group+"/"+r.table, p.tableID(r), &table); err != nil {
		return route{}, err
	}
	for _, at := range table.Properties.Routes {
		if at.Properties.Destination == r.destination() {
			return at, nil
		}
	}
	return route{}, nil
}

// holder is what a route leads to; "": there is none.
func (r route) holder() string { return cmp.Or(r.Properties.To, r.Properties.Kind) }

// checkRoute checks that the table exists and that the interface has IP forwarding on.
func (p *Provider) checkRoute(ctx context.Context, n network, r routed) error {
	hop, err := n.hop(r)
	if err != nil {
		return err
	}
	own, err := n.own(r.Device)
	if err != nil {
		return err
	}
	if !own.Properties.Forwarding {
		return cloud.Fault(fmt.Sprintf("route %s to %s", r.Address.Address, hop), errors.New("IP forwarding of "+own.Name+" is off, so the network drops the packets"), message.Config)
	}
	_, err = p.findRoute(ctx, r)
	return err
}

// takeRoute points the route to this machine, and creates the route if necessary.
func (p *Provider) takeRoute(ctx context.Context, n network, r routed) (bool, error) {
	hop, err := n.hop(r)
	if err != nil {
		return false, err
	}
	at, err := p.findRoute(ctx, r)
	if err != nil || at.holder() == hop {
		return false, err
	}
	var to route
	to.Properties.Destination, to.Properties.Kind, to.Properties.To = r.destination(), "VirtualAppliance", hop
	attempt := fmt.Sprintf("route %s to %s in %s/%s", r.Address.Address, hop, r.group, r.table)
	err = p.put(ctx, attempt, p.tableID(r)+"/routes/"+cmp.Or(at.Name, name(r.Address.Address)), at.Etag, to)
	return err == nil, err
}
