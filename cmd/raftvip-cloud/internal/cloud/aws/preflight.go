package aws

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// checkPrivate returns an error if the addresses could not be assigned to the device's interface.
// named are the elastic IPs that the driver associates afterwards.
func (p *Provider) checkPrivate(ctx context.Context, device string, all []netip.Addr, named []elastic) error {
	own, err := p.nic(ctx, device)
	if err != nil {
		return err
	}
	holders, err := p.holders(ctx, own, all)
	if err != nil {
		return err
	}
	var trials []trial
	for _, a := range all {
		block, err := p.blockOf(ctx, own, a)
		if err != nil {
			return err
		}
		held := holders[a]
		if p.strict && held.allocation != "" && !slices.ContainsFunc(named, func(e elastic) bool { return e.allocation == held.allocation }) {
			return cloud.Fault("move "+a.String(), fmt.Errorf("fencing strict would cut off its elastic IP; add that to the instance with: elastic_ip %s to %s", held.allocation, a), message.Config)
		}
		if t := (trial{block.Masked().Addr(), held.nic}); !slices.Contains(trials, t) {
			trials = append(trials, t)
		}
	}
	for _, t := range trials {
		err = errors.Join(err, p.mayAssign(ctx, own, t))
	}
	return err
}

// blockOf returns the subnet's range that has the address.
func (p *Provider) blockOf(ctx context.Context, own nic, a netip.Addr) (netip.Prefix, error) {
	item := "subnet-ipv4-cidr-block"
	if a.Is6() {
		item = "subnet-ipv6-cidr-blocks"
	}
	blocks, err := p.metadata(ctx, own.path(item))
	if err != nil {
		return netip.Prefix{}, err
	}
	for text := range strings.FieldsSeq(blocks) {
		if block, err := netip.ParsePrefix(text); err == nil && block.Contains(a) {
			return block, nil
		}
	}
	return netip.Prefix{}, &message.Error{Class: message.Config, Text: fmt.Sprintf("%s is not in subnet %s (%s) of %s; use route to move an address between subnets",
		a, own.subnet, strings.Join(strings.Fields(blocks), ", "), own.id)}
}

// A trial stands in for the dry run that EC2 lacks for private addresses. It is a move of the
// subnet's first address, which AWS reserves and no interface can have.
type trial struct {
	reserved netip.Addr
	holder   string // of the real address, or ""
}

// mayAssign returns an error if EC2 refuses a trial for lack of permission.
func (p *Provider) mayAssign(ctx context.Context, own nic, t trial) error {
	ctx, reserved := cloud.Harmless(ctx), []netip.Addr{t.reserved}
	err := p.assign(ctx, own, reserved)
	if !cloud.Is(err, message.Auth) && t.holder != "" && p.unassigns(t.reserved) {
		err = p.unassign(ctx, t.holder, reserved)
	}
	if cloud.Is(err, message.Auth) {
		return fmt.Errorf("check the permission with a reserved address: %w", err)
	}
	return nil
}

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
