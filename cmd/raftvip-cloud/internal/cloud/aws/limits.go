package aws

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A load is what one interface is to get.
type load struct {
	private []netip.Addr
	elastic []elastic
}

// loads sorts addresses by their interface, for which two devices such as lo and eth0 may stand. It
// leaves out a misconfigured address, which the checks of its own instance report.
func (p *Provider) loads(ctx context.Context, all []message.Address) (map[nic]load, error) {
	devices := make(map[string]load)
	for _, a := range all {
		if w, err := p.parse([]message.Address{a}); err == nil && w.routes == nil {
			l := devices[a.Device]
			devices[a.Device] = load{append(l.private, w.private[a.Device]...), append(l.elastic, w.elastic...)}
		}
	}
	found := make(map[nic]load)
	for device, l := range devices {
		if own, err := p.nic(ctx, device); err == nil {
			found[own] = load{append(l.private, found[own].private...), append(l.elastic, found[own].elastic...)}
		} else if !cloud.Is(err, message.Config) {
			return nil, err
		}
	}
	return found, nil
}

// checkLimits checks that the interfaces can have the addresses together with those beside.
func (p *Provider) checkLimits(ctx context.Context, all, beside []message.Address) error {
	wanted, err := p.loads(ctx, all)
	if err != nil {
		return err
	}
	others, err := p.loads(ctx, beside)
	if err != nil {
		return err
	}
	var errs []error
	for own, l := range wanted {
		described, err := p.describe(ctx, own)
		if err != nil && !cloud.Is(err, message.Auth) { // the other checks say whether the role needs that
			return err
		}
		errs = append(errs, described.checkTargets(l.elastic, others[own].elastic))
		if len(l.private) > 0 {
			errs = append(errs, p.checkRoom(ctx, described, l.private, others[own].private))
		}
	}
	return errors.Join(errs...)
}

// checkTargets refuses two elastic IPs for one private address, which would displace each other.
func (i eni) checkTargets(wanted, beside []elastic) error {
	for _, e := range wanted {
		for _, other := range beside {
			both := func(to privateAddress) bool { return e.leadsTo(to) && other.leadsTo(to) }
			if e.private == other.private || slices.ContainsFunc(i.IPv4, both) {
				return cloud.Fault("associate "+e.public.String(), fmt.Errorf("%s leads to the same private address; give each its own with: to PRIVATE", other.public), message.Config)
			}
		}
		beside = append(beside, e)
	}
	return nil
}

// checkRoom compares the number of addresses with the limit of the instance type.
func (p *Provider) checkRoom(ctx context.Context, own eni, wanted, beside []netip.Addr) error {
	kind, err := p.metadata(ctx, "instance-type")
	if err != nil {
		return err
	}
	var limits struct {
		IPv4 int `xml:"instanceTypeSet>item>networkInfo>ipv4AddressesPerInterface"`
		IPv6 int `xml:"instanceTypeSet>item>networkInfo>ipv6AddressesPerInterface"`
	}
	cloud.Optional(ctx, p.call(ctx, "check the address limit of "+kind, act("DescribeInstanceTypes").list("InstanceType", kind), &limits))
	for family, some := range byFamily(wanted) {
		limit := limits.IPv4
		if some[0].Is6() {
			limit = limits.IPv6
		}
		if err := cloud.Fits("addresses of one family on "+own.ID, kind, limit, byFamily(own.addresses())[family], some, byFamily(beside)[family]); err != nil && limit > 0 {
			return fmt.Errorf("%w; use a larger instance type or route", err)
		}
	}
	return nil
}
