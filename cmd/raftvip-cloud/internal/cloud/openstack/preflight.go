package openstack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

const (
	// noRevision is a revision that nothing has. It also marks the updates of Preflight for Reads.
	noRevision = math.MaxInt32
	// noID is an ID that no port or security group has.
	noID = "00000000-0000-4000-8000-000000000000"
)

// Preflight checks that the addresses fit on their ports, and that the changes are permitted.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	s, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	floating, pairs := make(map[string][]floatingips.FloatingIP), make(map[string][]message.Address) // by port
	for _, w := range s.wanted {
		switch port, err := s.port(w.Address); {
		case err != nil:
			return err
		case w.floating != nil:
			floating[port.ID] = append(floating[port.ID], *w.floating)
		case !port.accepts(w.Address.Address):
			pairs[port.ID] = append(pairs[port.ID], w.Address)
		}
	}
	for _, port := range s.ports {
		others := slices.DeleteFunc(slices.Clone(beside), func(a message.Address) bool {
			at, err := s.port(a)
			return err != nil || at.ID != port.ID
		})
		err = errors.Join(err,
			s.checkFloating(ctx, port, floating[port.ID], cloud.MovedBy("floating_ip", others)),
			s.checkPairs(ctx, port, pairs[port.ID], cloud.MovedBy("allowed_address_pair", others)))
	}
	return err
}

// checkFloating refuses a second floating IP of one external network, as Neutron would.
func (s state) checkFloating(ctx context.Context, at port, wanted []floatingips.FloatingIP, beside []message.Address) error {
	if len(wanted) == 0 {
		return nil
	}
	there, err := s.listFloating(ctx, floatingips.ListOpts{PortID: at.ID, FixedIP: at.firstIPv4()})
	if err != nil {
		return fault("list the floating IPs of port "+at.ID, err)
	}
	for _, a := range beside {
		if f, err := s.findFloating(ctx, a.Address); err == nil {
			there = append(there, *f)
		} else if !cloud.Is(err, message.Config) { // its own instance reports that
			return err
		}
	}
	for _, f := range wanted {
		if err := s.mayAssign(ctx, f); err != nil {
			return err
		}
		for _, other := range there {
			if other.ID != f.ID && other.FloatingNetworkID == f.FloatingNetworkID {
				return cloud.Fault("assign floating IP "+f.FloatingIP, fmt.Errorf("%s can have only one, which is %s; use another port, or a port of its own with allowed_address_pair", at.firstIPv4(), other.FloatingIP), message.Config)
			}
		}
		there = append(there, f)
	}
	return nil
}

// mayAssign assigns a floating IP to a port that does not exist. Neutron checks its policy first. An
// empty update would not be harmless: some versions disassociate the floating IP.
func (s state) mayAssign(ctx context.Context, f floatingips.FloatingIP) error {
	err := floatingips.Update(ctx, s.network, f.ID, floatingips.UpdateOpts{PortID: new(noID), RevisionNumber: new(noRevision)}).Err
	if gophercloud.ResponseCodeIs(err, http.StatusForbidden) {
		return fault("assign floating IP "+f.FloatingIP, err)
	}
	return nil
}

// checkPairs sends the pairs that the port would have, together with a security group that does not
// exist. Neutron checks its limit, which the API does not tell, and its policy before it refuses
// that. A wrong revision alone would not stop this update.
func (s state) checkPairs(ctx context.Context, at port, missing, beside []message.Address) error {
	if len(missing) == 0 {
		return nil
	}
	pairs := at.pairsWith(slices.Concat(missing, beside))
	err := ports.Update(ctx, s.network, at.ID, ports.UpdateOpts{AllowedAddressPairs: &pairs, SecurityGroups: &[]string{noID}, RevisionNumber: new(noRevision)}).Err
	attempt := "allow addresses on port " + at.ID
	switch refused, _ := errors.AsType[gophercloud.ErrUnexpectedResponseCode](err); {
	case bytes.Contains(refused.Body, []byte("AllowedAddressPairExhausted")):
		return cloud.Fault(attempt, fmt.Errorf("%d pairs exceed the cloud's max_allowed_address_pair; allow one prefix on the port instead", len(pairs)), message.Config)
	case refused.Actual == http.StatusForbidden:
		return fault(attempt, err)
	}
	return nil
}
