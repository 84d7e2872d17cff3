package openstack

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

const (
	// noRevision is a revision that no port has.
	noRevision = math.MaxInt32
	// usualPairs is the default of Neutron's max_allowed_address_pair, which its API does not tell.
	usualPairs = 10
)

// Preflight checks that the addresses fit on their ports. It cannot check the permission to move a
// floating IP, because some versions of Neutron disassociate one on an empty update.
func (p *Provider) Preflight(ctx context.Context, all []message.Address) error {
	s, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	floating, pairs := make(map[string][]floatingips.FloatingIP), make(map[string]int) // by port
	for _, w := range s.wanted {
		switch port, err := s.port(w.Address); {
		case err != nil:
			return err
		case w.floating != nil:
			floating[port.ID] = append(floating[port.ID], *w.floating)
		case !port.accepts(w.Address.Address):
			pairs[port.ID]++
		}
	}
	for _, port := range s.ports {
		err = errors.Join(err, s.checkFloating(ctx, port, floating[port.ID]), s.checkPairs(ctx, port, pairs[port.ID]))
	}
	return err
}

// checkFloating refuses a second floating IP of one external network, as Neutron would.
func (s state) checkFloating(ctx context.Context, at port, wanted []floatingips.FloatingIP) error {
	if len(wanted) == 0 {
		return nil
	}
	var there []floatingips.FloatingIP
	pages, err := floatingips.List(s.network, floatingips.ListOpts{PortID: at.ID, FixedIP: at.firstIPv4()}).AllPages(ctx)
	if err == nil {
		there, err = floatingips.ExtractFloatingIPs(pages)
	}
	if err != nil {
		return fault("list the floating IPs of port "+at.ID, err)
	}
	for _, f := range wanted {
		for _, other := range there {
			if other.ID != f.ID && other.FloatingNetworkID == f.FloatingNetworkID {
				return cloud.Fault("assign floating IP "+f.FloatingIP, fmt.Errorf("%s can have only one, which is %s; use another port, or a port of its own with allowed_address_pair", at.firstIPv4(), other.FloatingIP), message.Config)
			}
		}
		there = append(there, f)
	}
	return nil
}

// checkPairs writes a port's pairs back unchanged, for a revision that it does not have. Neutron
// checks its policy before the revision.
func (s state) checkPairs(ctx context.Context, at port, more int) error {
	if more == 0 {
		return nil
	}
	if count := len(at.AllowedAddressPairs) + more; count > usualPairs {
		cloud.Warn(ctx, fmt.Sprintf("port %s would have %d allowed pairs, and the cloud's max_allowed_address_pair is usually %d; allow one prefix on the port instead", at.ID, count, usualPairs))
	}
	same := append([]ports.AddressPair{}, at.AllowedAddressPairs...)
	err := ports.Update(ctx, s.network, at.ID, ports.UpdateOpts{AllowedAddressPairs: &same, RevisionNumber: new(noRevision)}).Err
	if gophercloud.ResponseCodeIs(err, http.StatusForbidden) {
		return fault("allow addresses on port "+at.ID, err)
	}
	return nil
}
